# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Tests the README's project with the layout of the official nginx image, as the administrator of a namespace. Sourced
# by readme.sh.

tutorial=docs/tutorial.md
# The Service whose Pods the functions below select.
instance=web

enter_project() { # NAMESPACE [POD_SECURITY_STANDARD]
  standard=${2:-baseline} enter_namespace "$1"
  mkdir empty
  cd empty || exit
}
# Prints some of the README's commands. Lines 1 to 4 create the project, 5 deploys it, and the rest edit a value.
readme_lines() { commands_of README.md 4 | sed -n "$1p"; } # RANGE
project_pods() { each_pod "$1" --selector="app.kubernetes.io/instance=$instance${2:+,$2}"; } # TEMPLATE [SELECTOR]
project_containers() { containers --selector="app.kubernetes.io/instance=$instance"; }
main_pid() { k logs "$1" | sed -n 's/.*main process started, PID \([0-9]*\).*/\1/p' | tail -n 1 | grep .; } # POD
project_pids() {
  local pod
  for pod in $(project_pods '{.metadata.name}'); do main_pid "$pod" || return; done
}
service_address() { k get service "$instance" -o 'jsonpath={.spec.clusterIP}'; }
serves() { curl -fsSi --max-time 5 "$1" | tr -d '\r' | grep -Fx "$2" >/dev/null; } # ADDRESS LINE, a header or the body
# Returns whether exactly three Pods are ready, and `CLIENT ADDRESS RESPONSE` succeeds for each.
every_pod() { # CLIENT RESPONSE [SELECTOR]
  local address
  [ "$(project_pods '{.metadata.deletionTimestamp}{.status.containerStatuses[0].ready}' "${3:-}" | xargs)" = "true true true" ] || return 1
  for address in $(project_pods '{.status.podIP}' "${3:-}"); do "$1" "$address" "$2" || return 1; done
}
assert_response() { every_pod serves "$1" || fail "a Pod of $instance does not serve $1"; } # LINE
await_response() { await "three Pods of $instance serve $1" 90 "every_pod serves '$1' ${2:-}"; } # LINE [SELECTOR]
send_requests() { # [CLIENT_SCRIPT [ARGUMENT...]]
  python3 "$here/readme/${1:-load.py}" "$(service_address)" "${@:2}" >requests &
  # shellcheck disable=SC2064 # The trap needs the current value of $!.
  trap "kill $!" EXIT
}

# Indents the input, and inserts it after the line that matches a pattern.
insert_after() { sed "s/^/$3/" | sed -i "/$2/r /dev/stdin" "$1"; } # FILE PATTERN INDENTATION
# Adds the annotations in the input, and removes their previous values.
add_annotations() {
  local line
  while read -r line; do
    sed -i "\|^ *${line%%:*}:|d" web/deployment.yaml
    insert_after web/deployment.yaml '^      annotations:' '        ' <<<"$line"
  done
}
add_generator() { insert_after web/kustomization.yaml '^configMapGenerator:' '  '; }
# Adds a page's first YAML block to the annotations, and any Handlebars block to the template.
add_snippets() { # PAGE
  block "$1" yaml 1 | add_annotations
  block "$1" handlebars 1 >>web/config/default.conf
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
  pass "project: a new Pod starts while $1 stalls an update. $(count_requests)"
}

test_project() {
  local before
  enter_project project
  run_lines "$(readme_lines 1,5)"
  assert_response Hello
  send_requests
  before=$(project_containers && project_pids)
  run_lines "$(readme_lines '6,$')"
  assert_response Bonjour
  [ "$(project_containers && project_pids)" = "$before" ] || fail "the edit replaced a Pod or restarted a program"
  expect 0 "kubectl get events" RolloutStarted
  assert_only_successes
  pass "project: the README's nginx reloads an edit. $(count_requests)"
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
  pass "project: the README's health check detects a server that refuses requests"
  expect 0 "kubectl delete -k web"
}

add_secret() {
  run_commands "$daily" 2
  sed -i '/^# secretGenerator:/,$s/^# //' web/kustomization.yaml
  sed -i '/# env:/,/secretKeyRef/s/# //' web/deployment.yaml
}

test_secret() {
  local old pod
  enter_project secret
  run_lines "$(readme_lines 1,4)"
  add_secret
  # With any other password, nginx prints the password and exits.
  echo 'map "" $hunter2 { default accepted; } add_header Password ${{cfg.password}};' >>web/config/default.conf
  run_commands "$daily" 1
  assert_response 'Password: accepted'
  send_requests
  old=pod-template-hash=$(project_pods '{.metadata.labels.pod-template-hash}' | uniq)

  echo 'password = "swordfish"' >web/secrets.toml
  expect 1 "$(readme_lines 5)" 'failed on|rejected'
  cp output shown
  expect 0 "kubectl delete pod $(project_pods '{.metadata.name}' "$old" | sed -n 1p)"
  await_response 'Password: accepted' "$old"
  await "the new Pod prints the password" 90 "k logs --selector='${old/=/!=}' --tail=-1 | grep swordfish"
  pod=$(project_pods '{.metadata.name}' "$old" | sed -n 1p)
  {
    k get pods,events,configmaps --field-selector="metadata.name!=$(k get configmaps -o name | grep -o 'web-config.*')" -o yaml
    k logs "$pod"
    k exec "$pod" -- kubesup history
    kubesup config -k web
  } >>shown
  ! grep -E 'hunter2|swordfish' shown || fail "kubesup shows a password"

  expect 0 "kubectl rollout undo deployment/web && kubesup rollout status deployment/web --wait"
  await_response 'Password: accepted'
  assert_only_successes
  pass "secret: a new Pod starts while a wrong password stalls an update, and an undo ends it. $(count_requests)"
  expect 0 "kubectl delete -k web"
}

test_tutorial() {
  local before pids command
  enter_project tutorial
  [ "$(grep -c '```sh' "$root/$tutorial")" = 7 ] || fail "expected seven sh blocks in $tutorial"
  run_lines "$(readme_lines 1,5)"
  send_requests
  before=$(project_containers)
  pids=$(project_pids)
  run_lines "$(commands_of $tutorial 1 | sed '$d')"
  grep -qx Hola output || fail "curl does not print the edit: $(cat output)"
  expect 0 "$(commands_of $tutorial 1 | sed -n '$p')" reconfigure:
  assert_response Hola
  run_lines "$(commands_of $tutorial 2 | sed -n 1p)"
  expect 1 "$(commands_of $tutorial 2 | sed 1d)" 'unexpected .?"h'
  await_response Hola
  [ "$(project_containers)" = "$before" ] || fail "an edit replaced a Pod or restarted a container"
  [ "$(project_pids)" = "$pids" ] || fail "an edit restarted a program"
  run_lines "$(commands_of $tutorial 3 | sed '$d')"
  expect 1 "$(commands_of $tutorial 3 | sed -n '$p')" '^rollout +Failed'
  await_response Hola
  [ "$(project_containers)" != "$before" ] || fail "no Pod was replaced"
  run_commands $tutorial 4
  assert_only_successes
  pass "tutorial: every Pod reloads a good value, and a new Pod starts after a bad value. $(count_requests)"

  before=$(project_pods '{.metadata.labels.pod-template-hash}')
  run_commands $tutorial 5
  await_response 'Greeting: Hola'
  run_commands $tutorial 6
  await_response Hola
  [ "$(project_pods '{.metadata.labels.pod-template-hash}')" = "$before" ] || fail "the undo did not restore the Pod template"
  ! serves "$(service_address)" 'Greeting: Hola' || fail "the undo did not restore the template"
  assert_only_successes
  pass "tutorial: an edit of a template is a rolling update, and an undo reverts it. $(count_requests)"

  command=$(grep -o 'curl [^`]*' "$root/$tutorial")
  (
    forward_port "$(commands_of $tutorial 7)"
    await "/services has the value" 30 "$command | grep -F '\"greeting\":\"Hola\"'"
  )
  expect 0 "kubectl delete -k web"
}

leader_address() {
  leader=$(k get lease "kubesup.$instance.default" -o 'jsonpath={.spec.holderIdentity}') && leader=${leader%%/*} &&
    k get pod "$leader" -o 'jsonpath={.status.podIP}'
}
backend() { echo "$(instance=postgres service_address):53"; }

test_project_guides() {
  local before reload=docs/how-to/reload-without-a-script.md
  enter_project guides
  run_lines "$(readme_lines 1,4)"
  # The backend also tests a project without a TCP port.
  init_unbound postgres --port 53/udp
  # It has one replica, as in the guide for projects.
  sed -i 's/replicas: 3/replicas: 1/; /kubesup.dev\/config:/d' postgres/deployment.yaml
  sed -i '/- name: postgres-values/,/values.toml$/d' postgres/kustomization.yaml
  rm postgres/values.toml
  sed -i 's/name: udp-53/name: sql/' postgres/service.yaml
  expect 0 "kubesup check --strict -k postgres && kubectl apply -k postgres"
  block docs/how-to/use-argo-cd-or-flux.md yaml 1 >>web/kustomization.yaml
  add_snippets docs/how-to/bind-a-service.md
  run_commands docs/how-to/bind-a-service.md 1
  await "the Pods name the backend" 180 'every_pod serves "Database: $(backend)"'
  expect 0 "kubectl rollout status deployment/postgres && kubectl delete service postgres && kubectl apply -k postgres"
  await "the Pods name the new address" 90 'every_pod serves "Database: $(backend)"'
  pass "the guide adds a bind to the project"

  sed -i '/- config\/default.conf/d' web/kustomization.yaml
  block $reload yaml 2 | add_generator
  block $reload yaml 3 | add_annotations
  run_commands $reload 1
  await_response Hello
  before=$(project_containers && project_pids)
  echo 'add_header Greeting "{{cfg.greeting}}";' >>web/config/default.conf
  expect 0 "kubectl apply -k web"
  await_response 'Greeting: Hello'
  [ "$(project_containers && project_pids)" = "$before" ] || fail "the edit replaced a Pod or restarted a program"
  pass "the guide makes a template live"
  expect 0 "kubectl delete -k web && kubectl delete -k postgres"
}

# Creates the README's project with a leader, and with the additions from the guide for projects.
create_large_project() {
  mkdir conf.d
  echo 'add_header Included yes;' >conf.d/included.conf
  run_lines "$(readme_lines 1)"
  expect 0 "$(readme_lines 2 | sed 's|--template|--template conf.d/included.conf &|')" 'may not read conf.d/included.conf'
  run_lines "$(readme_lines 3,4)"
  mkdir web/config/headers
  echo 'add_header Secret {{cfg.password}};' >web/config/headers/secret.conf
  printf 'include {{pkg.svc_config_path}}/%s/*.conf;\n' conf.d headers >>web/config/default.conf
  echo '- {name: web-headers, options: {immutable: true}, files: [config/headers/secret.conf]}' | add_generator
  sed -i '/mountPath: .*config *}$/a\            - {name: headers, mountPath: /kubesup/package/config/headers}' web/deployment.yaml
  echo '        - {name: headers, configMap: {name: web-headers}}' >>web/deployment.yaml
  add_secret
  echo '  - {name: web-tls, options: {disableNameSuffixHash: true}, literals: [tls.key=key]}' >>web/kustomization.yaml
  sed -i '/kubesup.dev\/reconfigure-/d; /kubesup.dev\/check:/d' web/deployment.yaml
  instance=web add_hook docs/how-to/elect-a-leader.md 2 check
  printf 'kubesup.dev/%s\n' 'files: secret/web-tls' 'reconfigure: restart' 'topology: leader' 'stability-window: 30s' | add_annotations
  expect 0 "cd web && kubesup rbac -k . >rbac.yaml && kubesup check --strict -k ."
}

deploy_environment() { # NAME GREETING
  local page=docs/how-to/run-several-environments.md rename="s/prod/$1/g; s/Welcome/$2/" instance=$1-web
  # Each environment is deployed in parallel, so it needs its own file for the output.
  mkdir "for-$1"
  cp -r web "for-$1"
  cd "for-$1" || exit
  run_lines "$(commands_of $page 1 | sed "$rename")"
  block $page yaml 1 | sed "$rename" >"$1/kustomization.yaml"
  echo "password = '$1-password'" >"$1/secrets.toml"
  block $page yaml 2 >>"$1/kustomization.yaml"
  expect 0 "kubesup check -k $1" '/web-tls is not in the manifests'
  block $page yaml 3 | sed "$rename" >>"$1/kustomization.yaml"
  run_lines "$(commands_of $page 2 | sed "$rename")"
  assert_response "$2"
  assert_response 'Included: yes'
  assert_response "Secret: $1-password"
  await "a Pod of $instance is the leader" 90 'project_pods "{.status.podIP}" | grep -Fx "$(leader_address)"'
}
assert_endpoints() {
  [ "$(k get endpointslices --selector="kubernetes.io/service-name=$instance" -o 'jsonpath={..addresses[*]}' | xargs -n 1 | sort)" = \
    "$(project_pods '{.status.podIP}' | sort)" ] || fail "the Service $instance does not select exactly its own Pods"
}

test_environments() {
  local before instance=staging-web
  enter_project environments
  create_large_project
  deploy_environment staging Preview &
  (deploy_environment prod Welcome)
  wait $!
  assert_endpoints
  instance=prod-web assert_endpoints
  pass "environments: two overlays serve their own values and the included files, and have their own leaders"

  before=$(project_containers && project_pids && k get configmap kubesup.staging-web.default.rollout -o yaml)
  echo 'greeting = "Ciao"' >for-prod/prod/values.toml
  expect 0 "kubectl apply -k for-prod/prod && kubesup rollout status deployment/prod-web --wait"
  instance=prod-web assert_response Ciao
  assert_response Preview
  [ "$(project_containers && project_pids && k get configmap kubesup.staging-web.default.rollout -o yaml)" = "$before" ] ||
    fail "the edit affected the other environment"
  pass "environments: an edit of a value reaches only its own overlay"
  expect 0 "kubectl delete -k for-prod/prod && kubectl delete -k for-staging/staging"
}
