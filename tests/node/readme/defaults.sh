# shellcheck shell=bash disable=SC2154 # readme.sh and project.sh define the variables.
# Tests that the defaults turn silent failures into safe behavior. Sourced by readme.sh.

# Creates a template project without a reload, whose edits become stable quickly.
create_project_without_reload() {
  touch default.conf
  expect 0 "kubesup init web --image nginx --recipe none --template default.conf=/etc/nginx/conf.d/default.conf --health-check http://pod-ip:80/"
  run_commands "$templates#create-the-project" 2
  echo 'kubesup.dev/stability-window: 3s' | add_annotations
}

test_renewal() {
  local before
  enter_project renewal
  create_project_without_reload
  store_certificate
  echo 'kubesup.dev/files: secret/web-tls' | add_annotations
  add_tls_server web/config/default.conf
  apply_change
  every_pod serves_tls Hello || fail "a Pod lacks the first certificate"
  deploy_plain_with_certificate
  cp tls.crt first.crt
  send_requests
  before=$(project_containers)

  store_certificate
  expect 0 "kubesup rollout status deployment/web --wait"
  every_pod serves_tls Hello || fail "a Pod serves the previous certificate after --wait has succeeded"
  [ "$(project_containers)" = "$before" ] || fail "the renewal replaced a Pod or restarted a container"
  assert_only_successes
  pass "renewal: without a reload, every program restarts with the renewed certificate. $(count_requests)"

  expect 0 "kubectl rollout status deployment/plain"
  cp first.crt tls.crt
  serves_tls "$(plain_address)" Hello || fail "the plain Pod does not serve the first certificate"
  pass "renewal: a plain Deployment reports success, and still serves the first certificate"
  expect 0 "kubectl delete -k web && kubectl delete -f plain.yaml"
}

test_unknown_annotation() {
  local old fix='did you mean kubesup.dev/health-check'
  enter_project annotation
  create_project_without_reload
  apply_change
  assert_response Hello
  send_requests
  old=pod-template-hash=$(project_pods '{.metadata.labels.pod-template-hash}' | uniq)

  sed -i 's|kubesup.dev/health-check:|kubesup.dev/healthcheck:|' web/deployment.yaml
  expect 1 "kubesup check -k web" "$fix"
  expect 0 "kubectl apply -k web"
  await "the new Pod names the annotation" 90 "k logs --selector='${old/=/!=}' --tail=-1 | grep 'cannot start yet.*$fix'"
  expect 1 "kubectl rollout status deployment/web --timeout=5s" 'timed out'
  [ "$(project_pods '{.status.containerStatuses[0].ready}' "${old/=/!=}")" = false ] || fail "the new Pod is ready"
  every_pod serves Hello "$old" || fail "an old Pod has stopped serving"

  sed -i 's|kubesup.dev/healthcheck:|kubesup.dev/health-check:|' web/deployment.yaml
  expect 0 "kubectl apply -k web"
  await_response Hello
  assert_only_successes
  pass "annotation: a release with an unknown annotation stalls, and the old Pods keep serving. $(count_requests)"

  create_certificate web-tls
  deploy_plain_with_certificate
  expect 1 "sed s/readinessProbe/readynessProbe/ plain.yaml | kubectl apply -f -" 'unknown field.*readynessProbe'
  serves_tls "$(plain_address)" Hello || fail "the plain Pod has stopped serving"
  pass "annotation: a plain release with a misspelled probe fails too, and its old Pod keeps serving"
  expect 0 "kubectl delete -k web && kubectl delete -f plain.yaml"
}

test_crash() {
  local pod
  enter_project crash
  create_project_without_reload
  apply_change
  pod=$(project_pods '{.metadata.name}' | sed -n 1p)
  k exec "$pod" -c main -- sh -c "kill -KILL $(main_pid "$pod")" || true
  await "Kubernetes counts the crash" 90 "k get pod $pod -o 'jsonpath={.status.containerStatuses[0].restartCount}' | grep -x 1"
  await_response Hello
  expect 0 "kubesup status deployment/web" "^$pod .* 1$"
  pass "crash: Kubernetes and kubesup status count the first crash of a healthy program"
  expect 0 "kubectl delete -k web"
}
