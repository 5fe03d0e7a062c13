# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Tests the project of `kubesup init` with Unbound and the default settings, as the administrator of a restricted
# namespace. Sourced by readme.sh.

tutorial=docs/tutorial.md
# The Service whose Pods the functions below select.
instance=dns

enter_project() { # NAMESPACE
  enter_namespace "$1"
  mkdir empty
  cd empty || exit
}
# Prints some of the README's commands. Lines 1 to 4 create the project, 5 deploys it, and the rest edit a value.
readme_lines() { commands_of README.md 4 | sed -n "$1p"; } # RANGE
dns_pods() { each_pod "$1" --selector="app.kubernetes.io/instance=$instance${2:+,$2}"; } # TEMPLATE [SELECTOR]
dns_containers() { containers --selector="app.kubernetes.io/instance=$instance"; }
dns_pids() {
  local pod
  for pod in $(dns_pods '{.metadata.name}'); do k exec "$pod" -- busybox pidof unbound; done
}
service_address() { k get service "$instance" -o 'jsonpath={.spec.clusterIP}'; }
answers() { [ "$(python3 "$here/readme/dns.py" "$1" "$2" "$3" | uniq)" = "ok $4" ]; } # ADDRESS NAME TYPE ANSWER
all_answer() { # NAME TYPE ANSWER [SELECTOR]
  local address
  [ "$(dns_pods '{.metadata.deletionTimestamp}{.status.containerStatuses[0].ready}' "${4:-}" | xargs)" = "true true true" ] || return 1
  for address in $(dns_pods '{.status.podIP}' "${4:-}"); do answers "$address" "$1" "$2" "$3" || return 1; done
}
assert_address() { all_answer "$1" A "$2" || fail "a Pod of $instance does not answer $2 for $1"; } # NAME ADDRESS
await_address() { await "three Pods of $instance answer $2 for $1" 90 "all_answer $1 A $2 ${3:-}"; } # NAME ADDRESS [SELECTOR]
send_requests() {
  python3 "$here/readme/dns.py" "$(service_address)" localhost A --repeat >requests &
  # shellcheck disable=SC2064 # The trap needs the current value of $!.
  trap "kill $!" EXIT
}

# Indents the input, and inserts it after the line that matches a pattern.
insert_after() { sed "s/^/$3/" | sed -i "/$2/r /dev/stdin" "$1"; } # FILE PATTERN INDENTATION
add_annotations() { insert_after dns/deployment.yaml '^      annotations:' '        '; }
add_generator() { insert_after dns/kustomization.yaml '^configMapGenerator:' '  '; }
# Adds a page's first YAML block to the annotations, and any Handlebars block to the template.
add_snippets() { # PAGE
  block "$1" yaml 1 | add_annotations
  block "$1" handlebars 1 >>dns/config/unbound.conf
}

# Releases the current files, which have a typo, replaces an old Pod, and restores the files for the next typo.
assert_stalls() { # DESCRIPTION ERROR
  local old
  old=$(dns_pods '{.metadata.labels.pod-template-hash}' | uniq)
  expect 0 "kubectl apply -k dns"
  expect 1 "kubesup rollout status deployment/dns --wait" "$2"
  expect 0 "kubectl delete pod $(dns_pods '{.metadata.name}' "pod-template-hash=$old" | sed -n 1p)"
  await_address app.example 192.0.2.2 "pod-template-hash=$old"
  cp -r good/. dns
  expect 0 "kubectl apply -k dns"
  await_address app.example 192.0.2.2
  assert_only_successes
  pass "project: a new Pod starts while $1 stalls an update. $(count_requests)"
}

test_project() {
  local before
  enter_project project
  run_lines "$(readme_lines 1,5)"
  assert_address app.example 192.0.2.1
  send_requests
  before=$(dns_containers)
  run_lines "$(readme_lines '6,$')"
  assert_address app.example 192.0.2.2
  [ "$(dns_containers)" = "$before" ] || fail "the edit replaced a Pod or restarted a container"
  expect 0 "kubectl get events" RolloutStarted
  assert_only_successes
  pass "project: the README's Unbound serves an edit. $(count_requests)"
  cp -r dns good

  sed -i s/cfg.address/cfg.adress/ dns/config/unbound.conf
  expect 1 "kubesup check --strict -k dns" 'cfg\.adress'
  assert_stalls "a template that does not render" 'cfg\.adress'
  printf '#!/bin/sh\nmkdri /tmp/cache\n' >dns/hooks/init
  expect 1 "kubesup check --strict -k dns" 'hooks/init'
  sed -i 's|# - hooks/check|- hooks/init|' dns/kustomization.yaml
  assert_stalls "a hook that prevents a start" mkdri
  echo 'access-control: 127.0.0.0/8 refuse' >>dns/config/unbound.conf
  expect 0 "kubectl apply -k dns"
  await "the health check fails on a server that refuses queries" 90 'k logs --selector=app.kubernetes.io/name=dns --tail=-1 | grep REFUSED'
  [ "$(dns_pods '{.status.containerStatuses[0].ready}' | sort | xargs)" = "false true true true" ] || fail "the new Pod is ready"
  pass "project: the README's health check detects a server that refuses queries"
  expect 0 "kubectl delete -k dns"
}

test_tutorial() {
  local before command
  enter_project tutorial
  [ "$(grep -c '```sh' "$root/$tutorial")" = 8 ] || fail "expected eight sh blocks in $tutorial"
  run_lines "$(readme_lines 1,5)"
  send_requests
  before=$(dns_containers)
  run_commands $tutorial 1
  grep -qF 192.0.2.3 output || fail "nslookup does not print the edit: $(cat output)"
  assert_address app.example 192.0.2.3
  run_lines "$(commands_of $tutorial 2 | sed -n 1p)"
  expect 1 "$(commands_of $tutorial 2 | sed 1d)" '192\.0\.2\.x|local zones'
  await_address app.example 192.0.2.3
  [ "$(dns_containers)" = "$before" ] || fail "an edit replaced a Pod or restarted a container"
  run_lines "$(commands_of $tutorial 3 | sed '$d')"
  expect 1 "$(commands_of $tutorial 3 | sed -n '$p')" '^rollout +Failed'
  await_address app.example 192.0.2.3
  [ "$(dns_containers)" != "$before" ] || fail "no Pod was replaced"
  run_commands $tutorial 4
  assert_only_successes
  pass "tutorial: every Pod applies a good value, and a new Pod starts after a bad value. $(count_requests)"

  before=$(dns_pods '{.metadata.labels.pod-template-hash}')
  run_commands $tutorial 5
  await_address www.example 192.0.2.3
  run_commands $tutorial 6
  await_address app.example 192.0.2.3
  [ "$(dns_pods '{.metadata.labels.pod-template-hash}')" = "$before" ] || fail "the undo did not restore the Pod template"
  ! answers "$(service_address)" www.example A 192.0.2.3 || fail "the undo did not restore the template"
  assert_only_successes
  pass "tutorial: an edit of a template is a rolling update, and an undo reverts it. $(count_requests)"

  command=$(grep -o 'curl [^`]*' "$root/$tutorial")
  (
    forward_port "$(commands_of $tutorial 7)"
    await "/services has the value" 30 "$command | grep -F '\"address\":\"192.0.2.3\"'"
  )

  add_snippets $tutorial
  run_lines "$(commands_of $tutorial 8 | sed -n 1p)"
  await_address app.example 192.0.2.3
  before=$(dns_pids)
  run_lines "$(commands_of $tutorial 8 | sed 1d)"
  grep -q 'reconfigure:' output || fail "the history has no reload: $(cat output)"
  assert_address app.example 192.0.2.4
  [ "$(dns_pids)" = "$before" ] || fail "the edit restarted a program"
  assert_only_successes
  pass "tutorial: every Pod reloads a value. $(count_requests)"
  expect 0 "kubectl delete -k dns"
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
  expect 0 "kubesup init postgres --image unbound:node --port 53/udp --template unbound.conf -- unbound -d -p -c unbound.conf"
  # It has one replica, as in the guide for projects.
  sed -i 's/replicas: 3/replicas: 1/; /kubesup.dev\/config:/d' postgres/deployment.yaml
  sed -i '/- name: postgres-values/,/values.toml$/d' postgres/kustomization.yaml
  rm postgres/values.toml
  sed -i 's/name: udp-53/name: sql/' postgres/service.yaml
  expect 0 "kubesup check --strict -k postgres && kubectl apply -k postgres"
  block docs/how-to/use-argo-cd-or-flux.md yaml 1 >>dns/kustomization.yaml
  add_snippets $tutorial
  add_snippets docs/how-to/bind-a-service.md
  run_commands docs/how-to/bind-a-service.md 1
  await "the Pods name the backend" 180 'all_answer db.example TXT "$(backend)"'
  expect 0 "kubectl rollout status deployment/postgres && kubectl delete service postgres && kubectl apply -k postgres"
  await "the Pods name the new address" 90 'all_answer db.example TXT "$(backend)"'
  pass "the guides add a reload and a bind to the project"

  sed -i '/- config\/unbound.conf/d' dns/kustomization.yaml
  block $reload yaml 2 | add_generator
  block $reload yaml 3 | add_annotations
  run_commands $reload 1
  await_address app.example 192.0.2.1
  before=$(dns_containers && dns_pids)
  echo 'local-data: "www.example. A {{cfg.address}}"' >>dns/config/unbound.conf
  expect 0 "kubectl apply -k dns"
  await_address www.example 192.0.2.1
  [ "$(dns_containers && dns_pids)" = "$before" ] || fail "the edit replaced a Pod or restarted a program"
  pass "the guide makes a template live"
  expect 0 "kubectl delete -k dns && kubectl delete -k postgres"
}

# Creates the README's project with a leader, and with the additions from the guide for projects.
create_large_project() {
  mkdir conf.d
  echo 'local-data: "included.example. A 192.0.2.7"' >conf.d/included.conf
  run_lines "$(readme_lines 1)"
  expect 0 "$(readme_lines 2 | sed 's|--template|--template conf.d/included.conf &|')" 'may not read conf.d/included.conf'
  run_lines "$(readme_lines 3,4)"
  mkdir dns/config/zones
  echo 'local-data: "secret.example. A {{cfg.secret}}"' >dns/config/zones/secret.conf
  printf 'include: "{{pkg.svc_config_path}}/%s/*.conf"\n' conf.d zones >>dns/config/unbound.conf
  echo '- {name: dns-zones, options: {immutable: true}, files: [config/zones/secret.conf]}' | add_generator
  sed -i '/mountPath: .*config *}$/a\            - {name: zones, mountPath: /kubesup/package/config/zones}' dns/deployment.yaml
  echo '        - {name: zones, configMap: {name: dns-zones}}' >>dns/deployment.yaml
  echo 'secret = "192.0.2.8"' >dns/secrets.toml
  sed -i '/^# secretGenerator:/,$s/^# //' dns/kustomization.yaml
  sed -i 's|# \(kubesup.dev/secrets\)|\1|' dns/deployment.yaml
  echo '  - {name: dns-tls, options: {disableNameSuffixHash: true}, literals: [tls.key=key]}' >>dns/kustomization.yaml
  printf 'kubesup.dev/%s\n' 'files: secret/dns-tls' 'reconfigure: restart' 'topology: leader' | add_annotations
  expect 0 "cd dns && kubesup rbac -k . >rbac.yaml && kubesup check --strict -k ."
}

deploy_environment() { # NAME ADDRESS
  local page=docs/how-to/run-several-environments.md rename="s/prod/$1/g; s/192.0.2.10/$2/" instance=$1-dns
  # Each environment is deployed in parallel, so it needs its own file for the output.
  mkdir "for-$1"
  cp -r dns "for-$1"
  cd "for-$1" || exit
  run_lines "$(commands_of $page 1 | sed "$rename")"
  block $page yaml 1 | sed "$rename" >"$1/kustomization.yaml"
  expect 0 "kubesup check -k $1" '/dns-tls is not in the manifests'
  block $page yaml 2 | sed "$rename" >>"$1/kustomization.yaml"
  run_lines "$(commands_of $page 2 | sed "$rename")"
  assert_address app.example "$2"
  assert_address included.example 192.0.2.7
  assert_address secret.example 192.0.2.8
  await "a Pod of $instance is the leader" 90 'dns_pods "{.status.podIP}" | grep -Fx "$(leader_address)"'
}
assert_endpoints() {
  [ "$(k get endpointslices --selector="kubernetes.io/service-name=$instance" -o 'jsonpath={..addresses[*]}' | xargs -n 1 | sort)" = \
    "$(dns_pods '{.status.podIP}' | sort)" ] || fail "the Service $instance does not select exactly its own Pods"
}

test_environments() {
  local before instance=staging-dns
  enter_project environments
  create_large_project
  deploy_environment staging 192.0.2.20 &
  (deploy_environment prod 192.0.2.10)
  wait $!
  assert_endpoints
  instance=prod-dns assert_endpoints
  pass "environments: two overlays serve their own values and the included files, and have their own leaders"

  before=$(dns_containers && dns_pids && k get configmap kubesup.staging-dns.default.rollout -o yaml)
  echo 'address = "192.0.2.11"' >for-prod/prod/values.toml
  expect 0 "kubectl apply -k for-prod/prod && kubesup rollout status deployment/prod-dns --wait"
  instance=prod-dns assert_address app.example 192.0.2.11
  assert_address app.example 192.0.2.20
  [ "$(dns_containers && dns_pids && k get configmap kubesup.staging-dns.default.rollout -o yaml)" = "$before" ] ||
    fail "the edit affected the other environment"
  pass "environments: an edit of a value reaches only its own overlay"
  expect 0 "kubectl delete -k for-prod/prod && kubectl delete -k for-staging/staging"
}
