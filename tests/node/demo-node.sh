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
block README.md yaml 2 >reload.yaml
start_load default

# readme.sh runs the indented lines.
cat <<TEXT

Three nginx Pods are running. In another terminal, become root and connect to the cluster:

  export KUBECONFIG=${KUBECONFIG@Q} PATH=${NODE_WORK@Q}/bin:"\$PATH"
  cd ${PWD@Q}

Release a typo. The rolling update stalls, and Helm fails:

  ${commands[2]%%  *}

Undo the update, and add a Pod. It starts, although the ConfigMap still contains the typo:

  ${commands[3]%%  *}
  ${commands[4]%%  *}
  ${commands[5]%%  *}

Turn on reloads, and make a good edit. One Pod returns the new greeting first, and the others follow after 30 seconds:

  helm upgrade web examples/chart -f values.yaml -f reload.yaml --wait
  helm upgrade web examples/chart -f values.yaml -f reload.yaml --set greeting=Bonjour
  kubesup rollout status deployment/web

Press Ctrl-C here to delete the cluster.

TEXT
if [ -t 1 ]; then format='\r%.79s\e[K'; else format='%s\n'; fi
while sleep 1; do
  kill -0 "$load" 2>/dev/null || fail "the client exited"
  responses=$(tail -n 20 requests | sed 's/^failed .*/error/; s/^ok //' | sort -u | paste -sd /)
  printf "$format" "$(count_requests). Now: $responses"
done
