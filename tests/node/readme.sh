#!/usr/bin/env bash
# Starts the demo cluster, and uses it from outside the node, as a reader does. Runs the commands that the demo prints,
# the README's example and the guide for charts, and then presses Ctrl-C. Called by tests/node/run.sh.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/example.sh"

expect() { # EXIT_STATUS COMMAND [PATTERN]
  local status=0
  timeout 180 bash -o pipefail -c "$2" >output 2>&1 || status=$?
  [ $status = "$1" ] && grep -qE "${3:-}" output ||
    fail "$2: expected status $1 and \"${3:-}\", but got status $status: $(cat output)"
  ! grep -i warning: output | grep -vE "${3:-^$}" || fail "$2 printed an unexpected warning"
}
nginx_error='invalid return code "oops"'
# Changes to a new directory and a new namespace, which enforces the restricted Pod Security Standard.
enter_page() { # NAMESPACE PAGE
  enter_directory "$work/$1" "$2"
  cp "$KUBECONFIG" kubeconfig
  KUBECONFIG=$PWD/kubeconfig
  kubectl create namespace "$1"
  kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted
  kubectl config set-context --current --namespace="$1"
} >/dev/null

assert_only_successes() {
  [ "$(sort -u requests)" = "ok Hello" ] && [ "$(wc -l <requests)" -gt 20 ] ||
    fail "expected continuous, successful requests: $(uniq -c requests)"
}

test_step_1() {
  local address addresses
  enter_page step-1 README.md
  start_load step-1
  trap 'kill $load' EXIT
  expect 0 "${commands[0]}"
  expect 0 "${commands[1]}"
  expect 1 "${commands[2]}" 'UPGRADE FAILED'
  expect 0 "${commands[3]}"
  expect 0 "${commands[4]}"
  expect 0 "kubectl get configmap web -o yaml" 'return oops'
  expect 0 "${commands[5]}"
  await "only four Pods without restarts exist" 60 '[ "$(each_pod "{..restartCount}" | xargs)" = "0 0 0 0" ]'
  addresses=$(each_pod '{.status.podIP}')
  for address in $addresses; do expect 0 "on-node curl -fsS $address:8080" '^Hello$'; done
  assert_only_successes
  pass "the README's typo fails the upgrade, and a new Pod starts. $(count_requests)"
}

test_step_2() {
  local before
  enter_page step-2 README.md
  start_load step-2
  trap 'kill $load' EXIT
  expect 0 "${commands[0]}"
  expect 0 "${commands[1]}"
  add_reload_annotations README.md
  expect 0 "${reload_commands[0]}"
  await "the old Pods are deleted" 60 '[ "$(containers | wc -l)" = 3 ]'
  before=$(containers)
  expect 0 "${reload_commands[1]}"
  expect 1 "${reload_commands[2]}" "$nginx_error"
  [ "$(containers)" = "$before" ] || fail "the edit replaced a Pod or restarted a container"
  assert_only_successes
  pass "with a reload, the README's typo fails with nginx's error. $(count_requests)"
}

# Runs the guide's sh blocks in order, and adds the second yaml block to the values at its position on the page.
test_guide() {
  local page=docs/how-to/add-kubesup-to-a-chart.md languages language step steps
  local -A seen=([sh]=0 [yaml]=0)
  enter_page guide $page
  mapfile -t languages < <(sed -n -E 's/^ *```(sh|yaml)$/\1/p' "$root/$page")
  for language in "${languages[@]}"; do
    seen[$language]=$((${seen[$language]} + 1))
    if [ "$language" = sh ]; then
      mapfile -t steps < <(block $page sh "${seen[sh]}")
      for step in "${steps[@]}"; do
        expect 0 "$step"
        [[ $step != "kubectl exec "*" status" ]] || { grep -q '^ *rollout' output && ! grep -q 'canary is off' output; } ||
          fail "the status does not show the canary: $(cat output)"
      done
    elif [ "${seen[yaml]}" = 2 ]; then
      add_reload_annotations $page
    fi
  done
  [ "${seen[yaml]}" = 2 ] || fail "expected two yaml blocks in $page: the values of step 1, and the annotations of step 2"
  expect 0 "kubectl exec deployment/web -- cat /proc/1/comm" '^kubesup$'
  ! kubectl get deployment web -o 'jsonpath={.spec.template.metadata.annotations}' | grep -q '"checksum/config":' ||
    fail "the guide does not remove the checksum"
  pass "the guide adds the label and then the reload"
}

test_demo() {
  [ ${#printed[@]} = 9 ] || fail "expected nine commands: $(cat "$work/demo.log")"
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
for name in step_1 step_2 guide demo; do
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
