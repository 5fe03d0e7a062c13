#!/usr/bin/env bash
# Runs all node tests and verifies that they leave the machine unchanged. Requires root.
#
#   tests/node/run.sh BINARIES [COMMAND...]
#
# BINARIES is a directory with the static executables kubesup and examples/demo, and with examples/manual.
# If it has the images kubesup.tar and kubesup-demo.tar, the node uses them instead of packing a release.
# If you pass COMMAND, the script runs only that command on a node. NODE_COUNT sets the number of nodes for that command.
# requirements.sh explains how a script requests images and tools.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$here/../..
binaries=$(realpath "$1")
. "$here/requirements.sh"
[ "$(id -u)" = 0 ] || { echo "cannot run the node tests: root is required" >&2; exit 1; }
exec 8>"${TMPDIR:-/tmp}/kubesup-node.lock"
flock --nonblock 8 || { echo "waiting for another test node on this machine to stop" >&2; flock 8; }
export NODE_LOCKED=yes
"$here/install.sh"
lacking=$("$here/possible.sh") || { echo "cannot run a node: $lacking; use a virtual machine or a privileged container" >&2; exit 1; }
images=$(mktemp -d)
trap 'rm -rf "$images"' EXIT

# A node writes to these directories by default. Skip nonempty directories, which belong to another runtime.
unused=()
for dir in /var/lib/kubelet /var/lib/containerd /var/lib/cni /opt/containerd /run/containerd /var/log/pods /var/log/containers; do
  [ -n "$(ls -A "$dir" 2>/dev/null)" ] || unused+=("$dir")
done
# Prints the resources that a test node could leak. Matching by name ignores other container runtimes on the machine.
# Mount and cgroup paths contain kubesup-node. Routes and rules refer to the link and address that node.sh creates.
machine_state() {
  echo "# mounts"
  grep kubesup-node /proc/self/mountinfo || true
  echo "# links, routes and rules"
  { ip -o link && ip route && iptables-save; } | { grep -E '\bnode[01]\b|192\.168\.199\.' || true; } | sort
  echo "# cgroups"
  find /sys/fs/cgroup -type d | grep -i kubesup-node || true
  echo "# settings"
  for file in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes net/ipv4/ip_forward; do
    echo "$file $(cat "/proc/sys/$file")"
  done
  echo "# processes"
  # The node's name appears in the environment of node processes and in the cgroup of container processes.
  grep -lsaE 'NODE_CGROUP=kubesup-node-|:/kubesup-node-' /proc/[0-9]*/{environ,cgroup} || true
  echo "# directories"
  find "${TMPDIR:-/tmp}" -maxdepth 1 -name 'kubesup-node.*' | sort
  for dir in "${unused[@]}"; do
    if [ -e "$dir" ]; then find "$dir" -maxdepth 1 | sort; fi
  done
}
assert_no_leaks() { # DESCRIPTION of the previous step
  machine_state >"$images/after"
  diff "$images/before" "$images/after" || { echo "FAILED: the machine state changed after $1" >&2; exit 1; }
  echo "ok - the machine state is unchanged after $1"
}

NODE_KUBESUP_TAG=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -1)
export NODE_KUBESUP_TAG
started=$SECONDS
# Runs a command on a new node. The subshell keeps its requirements from the next command.
run_on_node() { # COMMAND...
  (
    provide_requirements "$@"
    "$here/node.sh" "$@"
  )
  assert_no_leaks "${1##*/}"
}

machine_state >"$images/before"
if [ $# -gt 1 ]; then
  run_on_node "${@:2}"
  exit 0
fi

echo "# the demo"
run_on_node "$here/demo.sh"

echo "# the demo, restricted"
DEMO_RESTRICTED=yes run_on_node "$here/demo.sh"

echo "# name resolution in an image with another C library"
"$here/resolver.sh" "$binaries/kubesup"

echo "# frozen volume"
[ -e /dev/loop-control ] || { echo "cannot test a frozen volume: /dev/loop-control does not exist; run modprobe loop" >&2; exit 1; }
unshare --mount "$here/frozen-volume.sh" "$binaries/kubesup"
assert_no_leaks "the frozen volume test"

echo "# the kustomize base with unmodified images, restricted"
run_on_node "$here/kustomize-base.sh"

echo "# the README and the guides"
run_on_node "$here/readme.sh"

echo "# projects with the layouts of official images"
run_on_node "$here/stock.sh"

# No workflow runs all of make compare, so this tier includes its edits of the examples.
echo "# edits to HAProxy and nginx under load"
run_on_node "$here/compare/edits_and_binds.py" 'bind-edit-*' bind-refused-edit long-download:kubesup

echo "# Habitat packages"
run_on_node "$here/habitat.sh"

echo "# a node agent on three nodes"
run_on_node "$here/agent.sh"

echo "# an edit that only a reload accepts"
run_on_node "$here/starts.sh"

echo "# recipes"
run_on_node "$here/recipes.sh"

echo "# adopted workloads"
run_on_node "$here/adopt.sh"

echo "# a fix for an outage, next to a damaged Pod"
run_on_node "$here/outage.sh"

echo "# large groups on three nodes"
run_on_node "$here/large-groups.sh"

echo "# a harmful Secret and an outage of the API server"
run_on_node "$here/held-secret.sh"

echo "# the etcd example"
run_on_node "$here/etcd.sh"

echo "# orphans"
run_on_node "$here/orphans.sh"

echo "# a hostile program under a root supervisor"
run_on_node "$here/isolation.sh"

# The remaining tests check the cleanup of node.sh, with the default images.
provide_requirements bash
status=0
"$here/node.sh" bash -c 'exit 7' || status=$?
[ $status = 7 ] || { echo "FAILED: a failing command exited with status $status, expected 7" >&2; exit 1; }
assert_no_leaks "a failed command"

# Interrupt the node while a Pod is running: with SIGTERM, like a CI system, and with SIGINT to the process group, like
# Ctrl-C. A background job ignores SIGINT by default, so env restores the default action.
for signal in TERM INT; do
  rm -f "$images/pod-ready"
  setsid env --default-signal=INT "$here/node.sh" bash -c '"$KUBECTL" run demo --image=kubesup-demo --image-pull-policy=IfNotPresent -- run -f /demo --package /demo &&
    "$KUBECTL" wait --for=condition=Ready pod/demo --timeout=60s && touch "$0" && sleep 1000' "$images/pod-ready" >"$images/interrupted.log" 2>&1 &
  interrupted=$!
  deadline=$((SECONDS + 120))
  until [ -e "$images/pod-ready" ]; do
    [ $SECONDS -lt $deadline ] && kill -0 $interrupted || { cat "$images/interrupted.log" >&2; echo "FAILED: no Pod to interrupt" >&2; exit 1; }
    sleep 0.2
  done
  machine_state >"$images/during"
  grep -q /environ "$images/during" && grep -q '/cgroup$' "$images/during" ||
    { kill $interrupted; echo "FAILED: the leak check does not detect the processes of a running node" >&2; exit 1; }
  if [ $signal = INT ]; then kill -INT -- -$interrupted; else kill -TERM $interrupted; fi
  status=0
  wait $interrupted || status=$?
  [ $status = $((128 + $(kill -l $signal))) ] || { cat "$images/interrupted.log" >&2; echo "FAILED: the node exited with status $status after SIG$signal" >&2; exit 1; }
  assert_no_leaks "SIG$signal with a running Pod"
done
echo "the node tests took $((SECONDS - started)) s"
