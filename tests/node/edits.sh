#!/usr/bin/env bash
# Rolls out good and bad ConfigMap edits to three HAProxy Pods and three nginx Pods, while clients continuously send
# requests through the Services. Then replaces the backend Pods and renews HAProxy's certificate.
# Called by tests/node/run.sh.
#
# Node requirements: kubesup haproxy nginx
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/proxies.sh"

# The nginx example confirms its reloads, so no Pod restarts the program, and a download from each Pod continues.
confirmed_edit() {
  local all pod size
  local -A downloads
  all=$(pods) || fail "cannot list the Pods"
  for pod in $all; do
    curl --silent --fail --no-buffer --output "$work/$pod.download" "http://$(address_of "$pod"):8080/stream" &
    downloads[$pod]=$!
  done
  for pod in "${!downloads[@]}"; do await "the download from $pod starts" 30 '[ -s "$work/$pod.download" ]'; done
  good_edit
  for pod in "${!downloads[@]}"; do
    # shellcheck disable=SC2034 # A condition of `await` uses it.
    size=$(stat -c %s "$work/$pod.download")
    await "the download from $pod continues" 30 '[ "$(stat -c %s "$work/$pod.download")" -gt $size ]'
    kill "${downloads[$pod]}" || fail "$pod dropped a connection"
  done
  pass "a good edit with a confirmed reload drops no connection"
}

harmless_failure() { # NAME RULE REASON
  edit "$1" "$2"
  assert_rollout_fails "$3"
  assert_no_failures "the $1 edit"
  [ -z "$(pods_with "$1")" ] || fail "$(pods_with "$1") served the $1 edit"
  await_serving good
  assert_no_failures "the rollback of the $1 edit"
  pass "the $1 edit fails without a failed request"
}

unhealthy_reload() { # RULE
  local started canary address elapsed_ms
  started=$(now_ms)
  edit unhealthy "$1"
  await "a canary serves the unhealthy edit" 30 '[ -n "$(pods_with unhealthy)" ]'
  canary=$(pods_with unhealthy | sed -n 1p)
  address=$(address_of "$canary")
  await "$canary is rolled back" 60 '[ "$(curl -s --max-time 5 -o /dev/null -w "%header{x-edit}" "http://$address:8080/")" = "$canary good" ]'
  elapsed_ms=$(($(now_ms) - started))
  # The rollout waits 5 s before the canary applies the edit.
  [ $elapsed_ms -le 20000 ] || fail "the rollback took $elapsed_ms ms, expected at most 20 s"
  assert_rollout_fails "$canary"
  await_serving good
  [ "$(failures | awk '{ print $1, $2, $3, $4 }' | sort -u)" = "0 503 $canary unhealthy" ] ||
    fail "expected only 503 responses from $canary: $(failures | sort | uniq -c)"
  pass "an edit that responds with 503 reaches only the canary, and is rolled back after $elapsed_ms ms"
}

new_pod() { # FAILED_EDIT
  local before new
  before=$(pods)
  replace_pod "${before%%$'\n'*}" good
  new=$(pods | grep -vxF "$before")
  # A Pod that started with the failed edit and then rolled back would have started a second worker.
  [ "$(k logs "$new" | grep -c 'New worker')" = 1 ] || fail "$new did not start with the stable revision"
  # The old Pod's drain is not under test here. tests/node/rollout.sh covers draining.
  [ -z "$(pods_with "$1")" ] || fail "$(pods_with "$1") served the $1 edit"
  pass "a Pod that is created after the $1 edit starts with the stable revision"
}

backend_rollout() {
  # shellcheck disable=SC2034 # A condition of `await` uses `backends`.
  local all backends old pod
  old=$(k get pods -l app=web -o name)
  k rollout restart deployment/web >/dev/null
  k rollout status deployment/web --timeout=120s >/dev/null || fail "the backend rollout did not finish"
  # shellcheck disable=SC2086 # Each Pod is one argument.
  k wait --for=delete $old --timeout=60s >/dev/null
  await_serving good
  all=$(pods) || fail "cannot list the Pods"
  for pod in $all; do
    address=$(address_of "$pod")
    await "$pod uses both new backends" 30 'backends=$(k get pods -l app=web -o name | cut -d/ -f2 | sort | grep .) &&
      [ "$(curl -s --max-time 5 -w "\n" "http://$address:8080/?[1-10]" | sort -u)" = "$backends" ]'
  done
  assert_no_failures "a backend rollout"
  pass "a backend rollout causes no failed request"
}

certificate_renewal() {
  local all before pod
  before=$(proxy_containers)
  install_certificate renewed
  all=$(pods) || fail "cannot list the Pods"
  for pod in $all; do
    # shellcheck disable=SC2034 # A condition of `await` uses it.
    address=$(address_of "$pod")
    await "$pod serves the renewed certificate" 30 'curl --fail --max-time 5 --cacert "$work/renewed.crt" --connect-to "::$address:8443" https://haproxy/'
  done
  await_serving good
  assert_no_failures "a certificate renewal"
  [ "$(proxy_containers)" = "$before" ] || fail "the renewal restarted a container"
  pass "a certificate renewal causes no failed request"
}

deploy_backend
# Both groups spend most of their time in stability windows, so test them concurrently.
(
  proxy=nginx
  copy_example
  deploy_proxy "kubesup.dev/health-check: 'http://:8080/'"
  start_load "start_client http" "start_client http"
  confirmed_edit
  harmless_failure rejected "no-such-directive;" "check hook"
  # The check passes, but nginx cannot listen on kubesup's port.
  harmless_failure busy-port "listen 9631;" "did not confirm the reload"
  unhealthy_reload "return 503;"
  stop_load
) &
nginx_tests=$!

proxy=haproxy
copy_example
deploy_proxy
start_load "start_client http" "start_client https"
good_edit
harmless_failure rejected "no-such-directive;" "check hook"
new_pod rejected
unhealthy_reload "http-request return status 503"
new_pod unhealthy
wait $nginx_tests
# The ConfigMap still contains the failed edit, which must not block the endpoints or the certificate.
backend_rollout
certificate_renewal
stop_load
