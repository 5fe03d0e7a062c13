# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Follows the guide for charts under load, as the administrator of a restricted namespace. Sourced by readme.sh.

guide=docs/how-to/use-helm-and-gitops.md
gated_upgrade="helm upgrade web ./own-chart -f kubesup.yaml"

web_containers() { containers --selector=app=web; }
web_spec() { k get deployment web -o 'jsonpath={.spec}'; }
all_objects() { k get services,deployments,jobs,configmaps,serviceaccounts,roles,rolebindings -o name; }
await_three_pods() { await "the old Pods are deleted" 90 '[ "$(web_containers | wc -l)" = 3 ]'; }
assert_serving() { # PATTERN, which matches a header or the body
  local address addresses
  addresses=$(each_pod '{.status.podIP}' --selector=app=web)
  [ "$(wc -w <<<"$addresses")" = 3 ] || fail "expected three Pods: $addresses"
  for address in $addresses; do expect 0 "curl -fsSi $address:8080" "$1"; done
  assert_only_successes
}

install_chart() {
  [ "$(grep -c '```sh' "$root/$guide") $(grep -c '```yaml' "$root/$guide")" = "8 4" ] ||
    fail "expected eight sh blocks and four yaml blocks in $guide"
  run_commands "$guide#prerequisites" 1
  original_spec=$(web_spec) original_objects=$(all_objects)
  start_load
}

start_load() {
  local address
  address=$(k get service web -o 'jsonpath={.spec.clusterIP}')
  await_success "the Service responds" curl -fsS --max-time 5 "$address"
  python3 "$here/readme/load.py" "$address" >requests &
  load=$!
  trap 'kill "$load" 2>/dev/null || true' EXIT
}

add_kubesup() {
  block "$guide#set-the-values" yaml 1 >kubesup.yaml
  run_commands "$guide#add-the-role" 1 2
  await_three_pods
  expect 0 "kubectl exec deployment/web -- cat /proc/1/comm" '^kubesup$'
  assert_serving '^Hello$'
  pass "$suite: the guide adds kubesup. $(count_requests)"
}

make_edits() {
  local before
  before=$(web_containers)
  run_commands "$guide#make-an-edit" 1
  assert_serving '^Bonjour$'
  expect 0 "$(commands_of "$guide#make-an-edit" 2 | sed -n 1p)"
  # The chart has a Secret, and the reader has a terminal.
  expect 1 "$(commands_of "$guide#make-an-edit" 2 | sed 1d) --show-output" 'invalid return code "oops"'
  assert_serving '^Bonjour$'
  [ "$(web_containers)" = "$before" ] || fail "an edit replaced a Pod or restarted a container"
  pass "$suite: every Pod reloads a good edit, and --wait reports a typo. $(count_requests)"

  run_commands "$guide#make-an-edit" 3
  [ "$(web_containers)" != "$before" ] || fail "no Pod was replaced"
  expect 0 "kubectl get configmap web -o yaml" 'return oops'
  assert_serving '^Bonjour$'
  pass "$suite: a new Pod starts although the ConfigMap has a typo. $(count_requests)"
}

# Copies the chart, and adds the gate to its templates.
create_own_chart() {
  cp -r examples/chart own-chart
  expect 0 "helm template web ./own-chart -f kubesup.yaml | kubesup rbac --gate --image kubesup:0.2.0 -f - >objects.yaml"
  sed -n '/^apiVersion: batch/,$p' objects.yaml >own-chart/templates/gate.yaml
}

revert_typo() { # ROLLBACK_FLAG
  create_own_chart
  expect 1 "$gated_upgrade --set status=typo $1" 'has been rolled back'
  expect 0 "kubectl get configmap web -o yaml" 'return 200'
  expect 0 "kubectl logs job/web-kubesup" 'The edit to ConfigMap web failed'
  expect 0 "kubectl delete job web-kubesup"
  pass "$suite: $1 reverts a typo"
}

remove_kubesup() {
  run_commands "$guide#make-an-edit" 1
  run_commands "$guide#remove-kubesup-from-a-helm-release" 1 2
  await_three_pods
  assert_serving '^Bonjour$'
  [ "$(web_spec)" = "$original_spec" ] || fail "the Deployment differs from the original: $(web_spec)"
  [ "$(all_objects)" = "$original_objects" ] || fail "the objects differ from the original ones: $(all_objects)"
  pass "$suite: the removal restores the original release. $(count_requests)"
}

# A frozen program fails requests with or without kubesup, so the load pauses.
freeze_program() {
  assert_only_successes
  kill "$load"
  assert_recovers_from_hang app=web 8080
  start_load
}

test_helm_3() {
  enter_namespace helm-3
  install_chart
  add_kubesup
  revert_typo --atomic
  make_edits
  remove_kubesup
}

test_helm_4() {
  enter_namespace helm-4
  mkdir bin
  ln -s "$NODE_HELM_4" bin/helm
  PATH=$PWD/bin:$PATH
  install_chart
  add_kubesup
  revert_typo --rollback-on-failure
  freeze_program
  make_edits
  remove_kubesup
}

test_gate() {
  enter_namespace gate
  install_chart
  add_kubesup
  create_own_chart
  expect 0 "$gated_upgrade --set greeting=Bonjour --set 'secretFiles.token=add_header Token new;'" &
  await "the gate runs" 90 'each_pod "{.status.phase}" --selector=job-name | grep Running'
  k delete pods --selector=job-name >/dev/null
  wait $! || exit 1
  assert_serving '^Token: new'
  pass "gate: an edit that needs a new key of the Secret succeeds, although the gate's Pod is deleted"

  expect 0 "helm rollback web --wait"
  expect 0 "kubesup rollout status deployment/web --wait"
  assert_serving '^Hello$'
  pass "gate: after helm rollback, kubesup waits until every Pod has the revert. $(count_requests)"

  kill "$load"
  expect 0 "$gated_upgrade --set replicaCount=0"
  pass "gate: a release without replicas succeeds"
}
