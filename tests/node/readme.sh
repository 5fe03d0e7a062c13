#!/usr/bin/env bash
# Starts the demo cluster, and uses it from outside the node, as a reader does. Runs the commands that the demo prints,
# the README, and the pages for projects, the example chart, `kubesup inject` and the gate, and then presses Ctrl-C.
# The node has no injection policy. Called by tests/node/run.sh.
# shellcheck disable=SC2329 # The loop at the end calls the tests by name.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/example.sh"
. "$here/readme/project.sh"
nginx_error='invalid return code "oops"'

assert_only_successes() {
  ! grep -q ^failed requests && [ "$(wc -l <requests)" -gt 20 ] ||
    fail "expected continuous, successful requests: $(uniq -c requests)"
}
web_containers() { containers --selector=app=web; }
assert_serving() { # GREETING
  local address addresses
  addresses=$(each_pod '{.status.podIP}' --selector=app=web)
  [ "$(wc -w <<<"$addresses")" = 3 ] || fail "expected three Pods: $addresses"
  for address in $addresses; do expect 0 "on-node curl -fsS $address:8080" "^$1$"; done
}

test_example() {
  local command steps pids
  enter_page example README.md node
  # The demo does not claim to be restricted.
  kubectl label namespace example pod-security.kubernetes.io/enforce- >/dev/null
  mapfile -t steps < <(commands_of README.md 3)
  expect 0 "${steps[0]}"
  expect 0 "${steps[1]}"
  bash -c "exec ${steps[3]}" >forwarding 2>&1 &
  # shellcheck disable=SC2064 # The trap needs the current value of $!.
  trap "kill $!" EXIT
  command="on-node $(grep -o 'curl [^`]*' "$root/README.md")"
  await "/services has the first greeting" 30 "$command | grep 'Hello from a ConfigMap'"
  pids=$($command 2>/dev/null | grep -oE '"pid":[0-9]+')
  expect 0 "${steps[2]}"
  await "/services has the new greeting" 90 "$command | grep '\"greeting\":\"Bonjour\"'"
  [ "$($command 2>/dev/null | grep -oE '"pid":[0-9]+')" = "$pids" ] || fail "the program restarted"
  $command 2>/dev/null | python3 -c '
import json, sys
def has(real, shown):
    return all(has(real[key], shown[key]) for key in shown) if isinstance(shown, dict) else real == shown
sys.exit(not has(json.load(sys.stdin)[0], json.loads(sys.argv[1])[0]))' "$(block README.md json 1)" ||
    fail "/services lacks the README's lines: $($command)"
  pass "the README's example serves the edit at /services, without a restart"
}

# Runs the example's two uses of the label, and then lets Helm roll back a typo and a good edit.
check_helm() { # NAMESPACE ROLLBACK_FLAG
  local before gate
  start_load "$1"
  trap 'kill "$load" 2>/dev/null || true' EXIT
  expect 0 "${commands[0]}"
  expect 1 "${commands[1]}" 'UPGRADE FAILED'
  expect 0 "${commands[2]}"
  expect 0 "${commands[3]}"
  expect 0 "kubectl get configmap web -o yaml" 'return oops'
  [ "$(each_pod '{.status.containerStatuses[0].ready}' | grep -c true)" = 3 ] || fail "the new Pod is not ready"
  assert_only_successes
  pass "$1: the example's typo fails the upgrade, and a new Pod starts. $(count_requests)"

  block "$chart_page" yaml 2 >>values.yaml
  expect 0 "${reload_commands[0]}"
  await "the old Pods are deleted" 60 '[ "$(web_containers | wc -l)" = 3 ]'
  before=$(web_containers)
  expect 1 "${reload_commands[1]}" 'hooks failed'
  expect 1 "${reload_commands[2]}" "$nginx_error"
  pass "$1: with a reload, the gate fails the example's typo"

  expect 1 "${reload_commands[0]} --set status=typo $2" 'has been rolled back'
  expect 0 "kubectl get configmap web -o yaml" 'return 200'
  expect 0 "kubectl logs job/web-kubesup" 'The edit to ConfigMap web failed'
  # shellcheck disable=SC2034 # A condition of `await` uses it.
  gate=$(each_pod '{.metadata.name}' --selector=job-name)
  expect 0 "${reload_commands[0]} --set greeting=Bonjour $2" &
  await "the next gate runs" 90 'each_pod "{.metadata.name} {.status.phase}" --selector=job-name | grep -v "$gate" | grep Running'
  kubectl delete pods --selector=job-name >/dev/null
  wait $! || exit 1
  assert_serving Bonjour
  [ "$(web_containers)" = "$before" ] || fail "an edit replaced a Pod or restarted a container"
  assert_only_successes
  pass "$1: Helm rolls a typo back, and the next edit is served although the gate's Pod is deleted. $(count_requests)"

  expect 0 "helm rollback web --wait"
  expect 0 "kubesup rollout status deployment/web --wait"
  assert_serving Hello
  assert_only_successes
  pass "$1: after helm rollback, kubesup waits until every Pod has the revert"

  kill "$load"
  expect 0 "${reload_commands[0]} --set replicaCount=0 $2"
  expect 0 "helm uninstall web"
  await "only the namespace's own objects exist" 90 \
    '[ "$(kubectl get all,configmaps,roles,rolebindings -o name | xargs)" = "configmap/kube-root-ca.crt rolebinding.rbac.authorization.k8s.io/owner" ]'
  pass "$1: a release without replicas succeeds, and helm uninstall leaves nothing"
}

test_helm_3() {
  enter_page helm-3 "$chart_page"
  check_helm helm-3 --atomic
}

test_helm_4() {
  enter_page helm-4 "$chart_page"
  mkdir bin
  printf '#!/usr/bin/env bash\nexec on-node %q "$@"\n' "$NODE_HELM_4" >bin/helm
  chmod +x bin/helm
  PATH=$PWD/bin:$PATH
  expect 0 "$(grep -o 'helm plugin install [^`]*' "$root/$chart_page")"
  check_helm helm-4 --rollback-on-failure
}

test_pipe() {
  local step steps
  enter_page pipe "$chart_page"
  mapfile -t steps < <(commands_of docs/how-to/inject-without-the-policy.md 1; commands_of docs/how-to/add-the-gate.md 1)
  for step in "${steps[@]}"; do expect 0 "$step"; done
  grep -q '^kind: Job' output || fail "the command prints no Job: $(cat output)"
  assert_serving Hello
  kubectl delete deployment web --wait=false >/dev/null
  pass "kubesup inject works in a pipe"
}

test_demo() {
  [ ${#printed[@]} = 8 ] || fail "expected eight commands: $(cat "$work/demo.log")"
  expect 1 "${printed[2]}" 'UPGRADE FAILED'
  for command in "${printed[@]:3}"; do expect 0 "$command"; done
  await_success "the demo shows both greetings" grep 'Now: Bonjour/Hello$' "$work/demo.log"
  expect 0 "tail -n 1 ${work@Q}/demo.log" ' [1-9][0-9]+ succeeded, 0 failed'
  pass "the demo's commands work in another terminal, and no request fails"
}

work=$(mktemp -d)
# A background job ignores SIGINT by default, so env restores the default action.
setsid env --default-signal=INT "$here/node.sh" "$here/demo-node.sh" >"$work/demo.log" 2>&1 &
demo=$!
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
# Each step of the demo has its own timeout.
until grep -qs Ctrl-C "$work/demo.log"; do
  kill -0 $demo 2>/dev/null || { echo "FAILED: the demo exited: $(cat "$work/demo.log")" >&2; exit 1; }
  sleep 0.5
done
mapfile -t printed < <(sed -n '/another terminal/,$s/^  //p' "$work/demo.log")
eval "${printed[0]}; ${printed[1]}"
pass "the demo starts"

tests=()
for name in example project project_guides helm_3 helm_4 pipe demo; do
  "test_$name" &
  tests+=($!)
done
result=0
for test in "${tests[@]}"; do wait "$test" || result=1; done

kill -INT -- -$demo
status=0
wait $demo || status=$?
[ $status = 130 ] && [ ! -e "$KUBECONFIG" ] || fail "the demo exited with status $status: $(tail "$work/demo.log")"
pass "Ctrl-C stops the demo"
exit $result
