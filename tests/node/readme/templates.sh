# shellcheck shell=bash disable=SC2154 # readme.sh and project.sh define the variables.
# Follows the guides for a project with a template. Sourced by readme.sh.

templates=docs/how-to/use-templates.md

create_template_project() { run_commands "$templates#create-the-project" 1 2; }
# Prints the command that changes the greeting to Bonjour.
value_edit() { commands_of "$templates#edit-a-value" 1 | sed -n 1p; }
edit_value() { run_lines "$(commands_of "$templates#edit-a-value" 1 | sed '$d')"; }
add_secret_value() {
  run_commands "$templates#read-values-from-a-secret" 1
  enable_secret
}

test_templates() {
  local before section=$templates#edit-a-value
  enter_project templates
  # tests/docs/cluster.rs runs the two blocks about environment variables.
  assert_block_count $templates 14
  create_template_project
  run_commands "$templates#create-the-project" 3
  assert_response Hello
  send_requests
  before=$(project_containers && project_pids)
  run_commands "$section" 1
  assert_shown "$section"
  assert_response Bonjour
  expect 0 "kubectl exec deployment/web -- kubesup history" reconfigure:
  run_lines "$(commands_of "$section" 2 | sed -n 1p)"
  expect 1 "$(commands_of "$section" 2 | sed 1d)" 'unexpected .?"h'
  await_response Bonjour
  [ "$(project_containers && project_pids)" = "$before" ] || fail "an edit replaced a Pod or restarted a program"
  expect 0 "kubectl delete pod $(project_pods '{.metadata.name}' | sed -n 1p)"
  await_response Bonjour
  expect 1 "kubectl exec deployment/web -- kubesup status" '^rollout +Failed'
  run_commands "$section" 3
  assert_only_successes
  pass "templates: every Pod reloads a good value, and a new Pod starts after a bad value. $(count_requests)"

  section=$templates#release-a-template-and-undo-the-release
  before=$(project_pods '{.metadata.labels.pod-template-hash}')
  run_commands "$section" 1
  await_response 'Greeting: Bonjour'
  run_commands "$section" 2
  await_response Bonjour
  [ "$(project_pods '{.metadata.labels.pod-template-hash}')" = "$before" ] || fail "the undo did not restore the Pod template"
  ! serves "$(service_address)" 'Greeting: Bonjour' || fail "the undo did not restore the template"
  assert_only_successes
  pass "templates: an edit of a template is a rolling update, and an undo reverts it. $(count_requests)"

  (
    forward_port "$(commands_of README.md#inspect-a-pod 1)"
    await "/services has the value" 30 "curl localhost:9631/services | grep -F '\"greeting\":\"Bonjour\"'"
  )
  expect 0 "kubectl delete -k web"
}

# Releases the current files, which have a typo, replaces an old Pod, and restores the files for the next typo.
assert_stalls() { # DESCRIPTION ERROR
  local old
  old=$(project_pods '{.metadata.labels.pod-template-hash}' | uniq)
  expect 0 "kubectl apply -k web"
  expect 1 "kubesup rollout status deployment/web --wait" "$2"
  expect 0 "kubectl delete pod $(project_pods '{.metadata.name}' "pod-template-hash=$old" | sed -n 1p)"
  await_response Bonjour "pod-template-hash=$old"
  cp -r good/. web
  expect 0 "kubectl apply -k web"
  await_response Bonjour
  assert_only_successes
  pass "stalls: a new Pod starts while $1 stalls an update. $(count_requests)"
}

test_stalls() {
  enter_project stalls
  create_template_project
  run_lines "$(value_edit)"
  apply_change
  assert_response Bonjour
  send_requests
  cp -r web good

  sed -i s/cfg.greeting/cfg.greting/ web/config/default.conf
  expect 1 "kubesup check --strict -k web" 'cfg\.greting'
  assert_stalls "a template that does not render" 'cfg\.greting'
  printf '#!/bin/sh\nmkdri /tmp/cache\n' >web/hooks/init
  expect 1 "kubesup check --strict -k web" 'hooks/init'
  sed -i 's|# - hooks/check|- hooks/init|' web/kustomization.yaml
  assert_stalls "a hook that prevents a start" mkdri
  sed -i 's/return 200/return 403/' web/config/default.conf
  expect 0 "kubectl apply -k web"
  await "the health check fails on a server that refuses requests" 90 'k logs --selector=app.kubernetes.io/name=web --tail=-1 | grep -i "health.*403"'
  [ "$(project_pods '{.status.containerStatuses[0].ready}' | sort | xargs)" = "false true true true" ] || fail "the new Pod is ready"
  pass "stalls: the health check detects a server that refuses requests"
  expect 0 "kubectl delete -k web"
}

test_secret() {
  local old pod removal=$templates#render-the-templates-before-you-remove-kubesup
  enter_project secret
  create_template_project
  add_secret_value
  # With any other password, nginx prints the password and exits.
  echo 'map "" $hunter2 { default accepted; } add_header Password ${{cfg.password}};' >>web/config/default.conf
  store_certificate
  echo 'kubesup.dev/files: secret/web-tls' | add_annotations
  add_tls_server web/config/default.conf
  apply_change
  assert_response 'Password: accepted'
  send_requests
  old=pod-template-hash=$(project_pods '{.metadata.labels.pod-template-hash}' | uniq)

  echo 'password = "swordfish"' >web/secrets.toml
  expect 1 "kubectl apply -k web && kubesup rollout status deployment/web --wait" 'failed on|rejected'
  cp output shown
  expect 0 "kubectl delete pod $(project_pods '{.metadata.name}' "$old" | sed -n 1p)"
  await_response 'Password: accepted' "$old"
  await "the new Pod prints the password" 90 "k logs --selector='${old/=/!=}' --tail=-1 | grep swordfish"
  pod=$(project_pods '{.metadata.name}' "$old" | sed -n 1p)
  {
    k get pods,events,configmaps --field-selector="metadata.name!=$(k get configmaps -o name | grep -o 'web-config.*')" -o yaml
    k logs "$pod"
    k exec "$pod" -- kubesup history --show-output
    kubesup config -k web
  } >>shown
  ! grep -E 'hunter2|swordfish' shown || fail "kubesup shows a password"

  expect 0 "kubectl rollout undo deployment/web && kubesup rollout status deployment/web --wait"
  await_response 'Password: accepted'
  assert_only_successes
  pass "secret: a new Pod starts while a wrong password stalls an update, and an undo ends it. $(count_requests)"

  run_commands "$templates#read-values-from-a-secret" 1
  sed -i '/kubesup.dev\/files:/d' web/deployment.yaml
  run_commands "$removal" 1
  block "$removal" yaml 1 >web/kustomization.yaml
  remove_kubesup_from_project "$removal"
  await_response 'Password: accepted'
  assert_only_successes
  pass "secret: the program keeps its values and its certificate without kubesup. $(count_requests)"
  expect 0 "kubectl delete -k web"
}

backend() { echo "$(instance=postgres service_address):53"; }

test_project_guides() {
  local before live=$templates#make-a-template-live
  enter_project guides
  create_template_project
  # The backend also tests a project without a TCP port.
  init_unbound postgres --port 53/udp --replicas 1
  # It has no live values.
  sed -i '/kubesup.dev\/config:/d' postgres/deployment.yaml
  sed -i '/- name: postgres-values/,/values.toml$/d' postgres/kustomization.yaml
  rm postgres/values.toml
  sed -i 's/name: udp-53/name: sql/' postgres/service.yaml
  expect 0 "kubesup check --strict -k postgres && kubectl apply -k postgres"
  block docs/how-to/use-helm-and-gitops.md#keep-a-projects-previous-package yaml 1 >>web/kustomization.yaml
  add_snippets docs/how-to/bind-a-service.md#bind-the-address
  run_commands docs/how-to/bind-a-service.md#bind-the-address 1
  await "the Pods name the backend" 180 'every_pod serves "Database: $(backend)"'
  expect 0 "kubectl rollout status deployment/postgres && kubectl delete service postgres && kubectl apply -k postgres"
  await "the Pods name the new address" 90 'every_pod serves "Database: $(backend)"'
  pass "the guide adds a bind to the project"

  sed -i '/- config\/default.conf/d' web/kustomization.yaml
  block "$live" yaml 1 | add_generator
  block "$live" yaml 2 | add_annotations
  run_commands "$live" 1
  await_response Hello
  before=$(project_containers && project_pids)
  echo 'add_header Greeting "{{cfg.greeting}}";' >>web/config/default.conf
  expect 0 "kubectl apply -k web"
  await_response 'Greeting: Hello'
  [ "$(project_containers && project_pids)" = "$before" ] || fail "the edit replaced a Pod or restarted a program"
  pass "the guide makes a template live"
  expect 0 "kubectl delete -k web && kubectl delete -k postgres"
}
