#!/usr/bin/env bash
# Tests `kubesup init` with the layouts of official images. Called by tests/node/run.sh. The arguments select tests
# from stock/main.py, and the default is all tests.
#
# Node requirements: kubesup stock-for-tests helm
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
. "$here/stock/registry.sh"

# Fix the bridge's address before a concurrent script starts a Pod. compare/base_trial.py explains why.
ip link add cni0 address 02:00:0a:f4:00:01 type bridge
# Starting many Pods must not delay the removal of an endpoint until after the drain. The node has its own PID
# namespace, and each thread has its own priority.
for pid in $(pgrep '^(etcd|kube-apiserver|kube-controller|kube-proxy|kubelet)'); do
  # A child has its parent's name until it executes a command, and can exit at any time.
  (cd "/proc/$pid/task" && renice -n -15 -p [0-9]* >/dev/null) || [ ! -e "/proc/$pid" ]
done
serve_images "$NODE_STOCK"/*.tar
PYTHONPATH=$here/compare exec python3 -B "$here/stock/main.py" "$@"
