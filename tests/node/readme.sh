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

test_readme() {
  local address addresses before
  enter_page readme README.md
  start_load readme
  trap 'kill $load' EXIT
  expect 0 "${commands[0]}"
  expect 0 "${commands[1]}"
  expect 0 "${commands[2]}"
  before=$(wc -l <requests)
  expect 1 "${commands[3]}" "$nginx_error"
  expect 0 "$scale_up"
  expect 0 "kubectl get configmap web -o yaml" 'return oops'
  [ "$(kubectl get replicasets -o name | wc -l)" = 1 ] || fail "the edit started a rolling update"
  [ "$(each_pod '{..restartCount}' | xargs)" = "0 0 0 0" ] || fail "expected four Pods without restarts"
  addresses=$(each_pod '{.status.podIP}') && [ -n "$addresses" ] || fail "cannot list the Pods"
  for address in $addresses; do expect 0 "on-node curl -fsS $address:8080" '^Hello$'; done
  [ "$(sort -u requests)" = "ok Hello" ] && [ "$(wc -l <requests)" -gt $((before + 20)) ] ||
    fail "expected continuous, successful requests: $(uniq -c requests)"
  pass "the README's edit fails with nginx's error, and a new Pod starts. $(count_requests)"
}

# nginx accepts this edit, so only the readiness probe can detect it.
test_unhealthy() {
  enter_page unhealthy README.md
  start_load unhealthy
  trap 'kill $load' EXIT
  expect 0 "${commands[0]}"
  expect 0 "${commands[1]}"
  expect 0 "${commands[2]/oops/500}"
  await_success "the canary is unhealthy" eval 'kubectl logs --selector=app=web | grep "readiness probe.*500"'
  expect 0 "$scale_up"
  expect 1 "${commands[3]}" 'rolled back: .*health'
  [ "$(sort -u requests)" = "ok Hello" ] || fail "expected only successful requests: $(uniq -c requests)"
  pass "an unhealthy edit is rolled back, also on a Pod that started with it. $(count_requests)"
}

# The other side of the README's comparison.
test_checksum() {
  local old
  enter_page checksum README.md
  : >values.yaml
  # The image with Debian's nginx lacks the CMD of the official image.
  rm examples
  mkdir examples
  cp -r "$root/examples/chart" examples
  sed -i 's/^\( *\)image: .*/&\n\1args: [-g, "daemon off;"]/' examples/chart/templates/deployment.yaml
  expect 0 "${commands[1]}"
  old=$(each_pod '{.metadata.labels.pod-template-hash}' | uniq)
  expect 0 "${commands[2]}"
  expect 0 "kubectl scale deployment/web --replicas=5"
  await_success "a new Pod of the old ReplicaSet fails" eval 'kubectl logs --selector=pod-template-hash=$old | grep "$nginx_error"'
  pass "without kubesup, a Pod that starts after the edit fails"
}

test_guide() {
  local page=docs/how-to/add-kubesup-to-a-chart.md steps step
  enter_page guide $page
  mapfile -t steps < <(blocks $page sh)
  grep -q '^kubectl exec ' < <(printf '%s\n' "${steps[@]:1}") || fail "$page has no step that shows the status"
  expect 0 "${steps[0]}" 'Warning: .*checksum/config'
  expect 0 "kubectl exec deployment/web -- cat /proc/1/comm" '^kubesup$'
  # The text names the annotations for the canary.
  grep -oE '`kubesup.dev/(rollout|remove-annotations): [^`]+' "$root/$page" | sed 's/`/  /' >>values.yaml
  for step in "${steps[@]:1}"; do
    expect 0 "$step"
    [[ $step != "kubectl exec "* ]] || { grep -q '^ *rollout' output && ! grep -q 'canary is off' output; } ||
      fail "the status does not show the canary: $(cat output)"
  done
  pass "the guide adds the label and then the canary"
}

test_demo() {
  [ ${#printed[@]} = 7 ] || fail "expected seven commands: $(cat "$work/demo.log")"
  expect 0 "${printed[2]}"
  expect 1 "${printed[3]}" "$nginx_error"
  expect 0 "${printed[4]}"
  expect 0 "${printed[5]}"
  expect 0 "${printed[6]}"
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
for name in readme unhealthy checksum guide demo; do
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
