#!/usr/bin/env bash
# Rolls out good and bad ConfigMap edits to three HAProxy Pods and five nginx Pods, while clients continuously send
# requests through the Services. Then replaces the backend Pods and renews HAProxy's certificate.
# Called by tests/node/run.sh.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/proxies.sh"

pass() { echo "ok - $proxy: $* ($(requests | wc -l) requests, $(failures | wc -l) failed)"; mark; }
pods_with() { requests | awk -v edit="$1" '$4 == edit { print $3 }' | sort -u; } # EDIT
containers() { k get pods -l "app.kubernetes.io/name=$proxy" -o 'jsonpath={range .items[*]}{.metadata.uid} {.status.containerStatuses[0].restartCount}{"\n"}{end}'; }
# Waits until new requests have reached every Pod, and every Pod has responded with the edit.
await_serving() { # EDIT
  local marked
  mark
  await "every Pod serves the edit $1" 60 '[ "$(pods_with '"$1"')" = "$(pods | sort)" ]'
}
assert_no_failures() { [ -z "$(failures)" ] || fail "requests failed during $1: $(failures | sort | uniq -c)"; }
assert_rollout_fails() { # REASON
  local status=0
  await_rollout || status=$?
  [ $status = 1 ] && grep -qF "$1" "$work/$proxy.status" ||
    fail "expected a failure with \"$1\", but rollout status exited with status $status: $(cat "$work/$proxy.status")"
}

good_edit() {
  local before
  before=$(containers)
  edit good
  await_rollout || fail "the good edit was not rolled out: $(cat "$work/$proxy.status")"
  await_serving good
  assert_no_failures "a good edit"
  [ "$(containers)" = "$before" ] || fail "the edit restarted a container"
  pass "a good edit reaches every Pod without a failed request"
}

rejected_edit() {
  edit rejected "no-such-directive;"
  assert_rollout_fails "check hook"
  await_serving good
  assert_no_failures "a rejected edit"
  [ -z "$(pods_with rejected)" ] || fail "the rejected edit reached $(pods_with rejected)"
  pass "a rejected edit causes no failed request"
}

unhealthy_edit() { # RULE that responds with 503
  local started canary address elapsed_ms
  # A member that is still in its stability window would delay the edit.
  await "every member is verified" 60 '[ "$("$NODE_KUBESUP" rollout status --service "$proxy-peers" -o json | grep -c "state.: .verified")" = "$(pods | wc -l)" ]'
  started=$(now_ms)
  edit unhealthy "$1"
  await "a canary serves the unhealthy edit" 30 '[ -n "$(pods_with unhealthy)" ]'
  canary=$(pods_with unhealthy | sed -n 1p)
  address=$(address_of "$canary")
  await "$canary is rolled back" 60 '[ "$(curl -s --max-time 5 -o /dev/null -w "%header{x-edit}" "http://$address:8080/")" = "$canary good" ]'
  elapsed_ms=$(($(now_ms) - started))
  [ "$proxy" != haproxy ] || [ $elapsed_ms -le 15000 ] || fail "the rollback took $elapsed_ms ms, expected at most 15 s"
  assert_rollout_fails "$canary"
  await_serving good
  [ "$(failures | awk '{ print $1, $2, $3, $4 }' | sort -u)" = "0 503 $canary unhealthy" ] ||
    fail "expected only 503 responses from $canary: $(failures | sort | uniq -c)"
  pass "an edit that responds with 503 reaches only the canary, and is rolled back after $elapsed_ms ms"
}

replace_pod() { # FAILED_EDIT
  local before new
  before=$(pods)
  k delete pod "${before%%$'\n'*}" --timeout=60s >/dev/null
  await "a new Pod exists" 30 '[ "$(pods | wc -l)" = 3 ]'
  await_serving good
  new=$(pods | grep -vxF "$before")
  # A Pod that started with the failed edit and then rolled back would have started a second worker.
  [ "$(k logs "$new" | grep -c 'New worker')" = 1 ] || fail "$new did not start with the stable revision"
  # The old Pod's drain is not under test here. tests/node/rollout.sh covers draining.
  [ -z "$(pods_with "$1")" ] || fail "$(pods_with "$1") served the $1 edit"
  pass "a Pod that is created after the $1 edit starts with the stable revision"
}

backend_rollout() {
  local old pod
  old=$(k get pods -l app=web -o name)
  k rollout restart deployment/web >/dev/null
  k rollout status deployment/web --timeout=120s >/dev/null || fail "the backend rollout did not finish"
  # shellcheck disable=SC2086
  k wait --for=delete $old --timeout=60s >/dev/null
  await_serving good
  for pod in $(pods); do
    address=$(address_of "$pod")
    await "$pod uses both new backends" 30 '[ "$(curl -s --max-time 5 -w "\n" "http://$address:8080/?[1-10]" | sort -u)" = "$(k get pods -l app=web -o name | cut -d/ -f2 | sort)" ]'
  done
  assert_no_failures "a backend rollout"
  pass "a backend rollout causes no failed request"
}

certificate_renewal() {
  local before pod
  before=$(containers)
  install_certificate renewed
  for pod in $(pods); do
    address=$(address_of "$pod")
    await "$pod serves the renewed certificate" 30 'curl --fail --max-time 5 --cacert "$work/renewed.crt" --connect-to "::$address:8443" https://haproxy/'
  done
  await_serving good
  assert_no_failures "a certificate renewal"
  [ "$(containers)" = "$before" ] || fail "the renewal restarted a container"
  pass "a certificate renewal causes no failed request"
}

deploy_backend
# Both groups spend most of their time in stability windows, so test them concurrently.
(
  proxy=nginx
  deploy_proxy 5
  start_load http http
  good_edit
  rejected_edit
  unhealthy_edit "return 503;"
  stop_load
) &
nginx_tests=$!

proxy=haproxy
deploy_proxy 3
start_load http https
good_edit
rejected_edit
replace_pod rejected
unhealthy_edit "http-request return status 503"
replace_pod unhealthy
wait $nginx_tests
# The ConfigMap still contains the failed edit, which must not block the endpoints or the certificate.
backend_rollout
certificate_renewal
stop_load
