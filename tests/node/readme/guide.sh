#!/usr/bin/env bash
# Follows the guide for charts on a node with the injection policy. Called by tests/node/injection.sh.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/example.sh"
suite=guide work=$NODE_WORK page=docs/how-to/add-kubesup-to-a-chart.md

policy_is_active() {
  kubectl run probe --image=probe --labels=kubesup.dev/inject=true --dry-run=server -o yaml --command -- true | grep -- --injected
}
run_block() { # NUMBER
  local step steps
  mapfile -t steps < <(commands_of $page "$1")
  for step in "${steps[@]}"; do expect 0 "$step"; done
}

prepare_node
await_success "the policy is active" policy_is_active
enter_page guide $page node
[ "$(grep -c '```sh' "$root/$page")" = 3 ] || fail "expected three sh blocks in $page"
run_block 1
run_block 2
grep -q '^ *rollout' output && ! grep -q 'canary is off' output || fail "the status does not show the canary: $(cat output)"
block $page yaml 2 | sed 1d >>values.yaml
run_block 3
expect 0 "kubectl exec deployment/web -- cat /proc/1/comm" '^kubesup$'
pass "the guide adds the label and then the reload"

# Only `kubesup rbac` updates the Role for the policy.
cp -rL examples/chart renamed
sed -i 's/^  name: .*/&-2/' renamed/templates/config-map.yaml
sed -i '/configMap:/ { n; s/$/-2/ }' renamed/templates/deployment.yaml
expect 1 "helm upgrade web ./renamed -f values.yaml --set gate.enabled=true" 'hooks failed'
expect 0 "kubectl logs job/web-kubesup" 'grant .*resourceNames: \[web-2\]'
pass "the gate names the missing permission for a renamed ConfigMap"
