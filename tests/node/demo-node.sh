#!/usr/bin/env bash
# Runs the README's example under load until it is interrupted. `make demo-node` calls this script on a node.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/example.sh"

echo "The node is ready. Installing examples/chart with the README's values."
prepare_node
enter_directory "$NODE_WORK/demo" README.md
for command in "${commands[@]:0:2}"; do
  output=$(eval "$command" 2>&1) || fail "$command: $output"
done
start_load default

# readme.sh runs the indented lines.
cat <<TEXT

Three nginx Pods are running. In another terminal, become root and connect to the cluster:

  export KUBECONFIG=${KUBECONFIG@Q} PATH=${NODE_WORK@Q}/bin:"\$PATH"
  cd ${PWD@Q}

Make a bad edit. It stops at one Pod:

  ${commands[2]}
  ${commands[3]}

Add a Pod. It starts, although the ConfigMap still contains the typo:

  $scale_up

Make a good edit. One Pod returns the new greeting first, and the others follow after 30 seconds:

  helm upgrade web examples/chart -f values.yaml --set greeting=Bonjour
  kubesup rollout status deployment/web

Press Ctrl-C here to delete the cluster.

TEXT
if [ -t 1 ]; then format='\r%.79s\e[K'; else format='%s\n'; fi
while sleep 1; do
  kill -0 "$load" 2>/dev/null || fail "the client exited"
  responses=$(tail -n 20 requests | sed 's/^failed .*/error/; s/^ok //' | sort -u | paste -sd /)
  printf "$format" "$(count_requests). Now: $responses"
done
