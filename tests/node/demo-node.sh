#!/usr/bin/env bash
# Runs the example chart under load until it is interrupted. `make demo-node` calls this script on a node.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/example.sh"

echo "The node is ready. Installing examples/chart with the values in its README."
prepare_node
enter_directory "$NODE_WORK/demo" "$chart_page"
output=$(eval "${commands[0]}" 2>&1) || fail "${commands[0]}: $output"
{ echo podAnnotations: && block "$chart_page" yaml 2; } >reload.yaml
start_load default

# readme.sh runs the indented lines.
cat <<TEXT

Three nginx Pods are running. In another terminal, become root and connect to the cluster:

  export KUBECONFIG=${KUBECONFIG@Q} PATH=${NODE_WORK@Q}/bin:"\$PATH"
  cd ${PWD@Q}

Release a typo. The rolling update stalls, and Helm fails:

  ${commands[1]}

Delete a Pod. Its replacement starts, although the ConfigMap still contains the typo:

  ${commands[2]}
  ${commands[3]}

Turn on reloads, and make a good edit. One Pod returns the new greeting first, and the others follow after 30 seconds:

  ${reload_commands[0]} -f reload.yaml
  ${reload_commands[0]} -f reload.yaml --set greeting=Bonjour
  ${reload_commands[2]}

Press Ctrl-C here to delete the cluster.

TEXT
if [ -t 1 ]; then format='\r%.79s\e[K'; else format='%s\n'; fi
while sleep 1; do
  kill -0 "$load" 2>/dev/null || fail "the client exited"
  responses=$(tail -n 20 requests | sed 's/^failed .*/error/; s/^ok //' | sort -u | paste -sd /)
  # shellcheck disable=SC2059 # The format is one of two constants.
  printf "$format" "$(count_requests). Now: $responses"
done
