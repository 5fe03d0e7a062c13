# shellcheck shell=bash disable=SC2154 # readme.sh and project.sh define the variables.
# Adopts the workloads in tests/adoption, as the README and the guide describe. Sourced by readme.sh and ../adopt.sh.

adoption=docs/how-to/adopt-a-workload.md
adoption_removal=docs/how-to/operate-a-project.md#remove-kubesup-from-an-adopted-workload
workload=deployment/web

commit() { git add deploy && git commit --quiet --message "$1"; } # MESSAGE
# Creates a repository whose directory deploy has a workload without kubesup.
enter_repository() { # NAMESPACE WORKLOAD [POD_SECURITY_STANDARD]
  enter_project "$1" "${3:-baseline}"
  export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1 GIT_{AUTHOR,COMMITTER}_{NAME=test,EMAIL=test@example.test}
  git init --quiet --initial-branch=main
  cp -r "$root/tests/adoption/$2" deploy
  commit "Add the workload"
}
issue_certificate() { # COMMON_NAME
  expect 0 "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$1 -keyout tls.key -out tls.crt"
  expect 0 "kubectl create secret tls web-tls --cert=tls.crt --key=tls.key --dry-run=client -o yaml | kubectl apply -f -"
}
has_certificate() { openssl s_client -connect "$1:443" </dev/null 2>/dev/null | grep -E "^subject=CN ?= ?$2\$" >/dev/null; }
deploy_original() { expect 0 "kubectl apply -k deploy && kubectl rollout status $workload"; }
apply_edit() { expect "$1" "kubectl apply -k deploy && kubesup rollout status $workload --wait --show-output" "${@:2}"; } # STATUS [PATTERN]
await_old_pods() { await "the previous Pods have gone" 120 '[ -z "$(project_pods "{.metadata.deletionTimestamp}" | xargs)" ]'; }
replace_a_pod() {
  k delete pod "$(project_pods '{.metadata.name}' | sed -n 1p)" >/dev/null
  expect 0 "kubectl rollout status $workload"
}
# Reverts the adoption, which must be the last commit, and asserts that the Pods run without kubesup.
revert_adoption() {
  git checkout --quiet -- deploy && git clean --quiet --force deploy
  apply_edit 0
  run_lines "$(commands_of "$adoption_removal" 1 | sed "s|deployment/web|$workload|")"
  await_old_pods
  [ -z "$(project_pods '{.spec.initContainers[*].name}' | xargs)" ] || fail "a Pod still has kubesup"
  run_commands "$adoption_removal" 2
  replace_a_pod
  await_old_pods
}

test_adopt() {
  local before
  enter_repository adopt nginx
  assert_block_count $adoption 7
  issue_certificate first
  deploy_original
  await "the Service responds" 30 'serves "$(service_address)" Hello'
  send_requests
  [ "$(commands_of README.md#adopt-a-workload 1 | head -n 1)" = "$(commands_of "$adoption#steps" 1)" ] || fail "the README has another command"
  run_commands "$adoption#steps" 1
  assert_shown "$adoption#steps"
  run_lines "$(commands_of README.md#adopt-a-workload 1 | sed 1d)"
  run_commands "$adoption#steps" 2 3
  commit "Adopt the workload"
  await_old_pods
  assert_response Hello
  pass "$suite: one command adopts nginx. $(count_requests)"

  before=$(project_containers && project_pids)
  # The kubelet needs up to 90 seconds for the Secret, which the edits use.
  issue_certificate second
  sed -i s/Hello/Bonjour/ deploy/conf.d/default.conf
  rm deploy/conf.d/headers.conf
  echo 'server { listen 8082; return 200 Added; }' >deploy/conf.d/added.conf
  sed -i s/headers.conf/added.conf/ deploy/kustomization.yaml
  run_commands "$adoption#steps" 4
  # shellcheck disable=SC2329 # every_pod calls it.
  has_edit() { serves "$1" Bonjour && serves "$1:8082" Added && ! serves "$1" 'X-Frame-Options: DENY'; }
  every_pod has_edit '' || fail "a Pod lacks the changed file or the added one, or still has the removed one"
  await "every Pod has the renewed certificate" 180 'every_pod has_certificate second'
  sed -i s/return/retrun/ deploy/conf.d/added.conf
  apply_edit 1 'unknown directive "retrun" in /etc/nginx/conf.d/added.conf'
  [ "$(project_containers && project_pids)" = "$before" ] || fail "an edit replaced a Pod or restarted a program"
  replace_a_pod
  await "the new Pod equals the others" 60 'every_pod has_edit "" && every_pod has_certificate second'
  pass "$suite: an edit that adds and removes a file, a certificate and a typo replace no Pod, and a new Pod starts"

  revert_adoption
  assert_response Hello
  assert_only_successes
  pass "$suite: git revert removes kubesup. $(count_requests)"
}
