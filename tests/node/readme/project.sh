# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Tests the project of `kubesup init` with Unbound and the default settings, as the administrator of a restricted
# namespace. Sourced by readme.sh.

enter_project() { # NAMESPACE
  enter_namespace "$1"
  mkdir empty
  cd empty || exit
}
dns_pods() { each_pod "$1" --selector=app.kubernetes.io/name=dns; } # TEMPLATE
all_answer() { # NAME TYPE ANSWER
  local address
  [ "$(dns_pods '{.metadata.deletionTimestamp}{.status.containerStatuses[0].ready}' | xargs)" = "true true true" ] || return 1
  for address in $(dns_pods '{.status.podIP}'); do
    [ "$(python3 "$here/readme/dns.py" "$address" "$1" "$2" | uniq)" = "ok $3" ] || return 1
  done
}

# Applies the current files, which have a typo, replaces a Pod, and restores the files for the next typo.
assert_survives() { # DESCRIPTION ERROR
  expect 0 "kubectl apply -k dns"
  expect 1 "kubesup rollout status deployment/dns --wait" "$2"
  await "the canary has rolled back" 90 'all_answer app.example A 192.0.2.2'
  expect 0 "kubectl delete pod $(dns_pods '{.metadata.name}' | sed -n 1p)"
  await "a new Pod serves the stable revision" 90 'all_answer app.example A 192.0.2.2'
  assert_only_successes
  pass "project: a new Pod starts after $1. $(count_requests)"
  cp -r good/. dns
}

test_project() {
  local before
  enter_project project
  run_commands README.md 4
  python3 "$here/readme/dns.py" "$(k get service dns -o 'jsonpath={.spec.clusterIP}')" localhost A --repeat >requests &
  # shellcheck disable=SC2064 # The trap needs the current value of $!.
  trap "kill $!" EXIT
  before=$(containers)
  echo 'address = "192.0.2.2"' >>dns/values.toml
  run_commands docs/how-to/create-a-project.md 2 3
  all_answer app.example A 192.0.2.2 || fail "a Pod does not serve the edit"
  [ "$(containers)" = "$before" ] || fail "the edit replaced a Pod or restarted a container"
  expect 0 "kubectl get events" RolloutStarted
  assert_only_successes
  pass "project: the README's Unbound serves an edit. $(count_requests)"
  cp -r dns good

  sed -i s/192.0.2.2/192.0.2.x/ dns/values.toml
  assert_survives "a value that prevents a start" '192\.0\.2\.x|local zones'
  sed -i s/cfg.address/cfg.adress/ dns/config/unbound.conf
  assert_survives "a template that does not render" 'cfg\.adress'
  printf '#!/bin/sh\nmkdri /tmp/cache\n' >dns/hooks/init
  sed -i 's|# - hooks/check|- hooks/init|' dns/kustomization.yaml
  assert_survives "a hook that prevents a start" mkdri
  expect 0 "kubectl delete -k dns"
}

# Adds a page's first YAML block to the annotations, and any Handlebars block to the template.
add_snippets() { # PAGE
  block "$1" yaml 1 | sed 's/^/        /' | sed -i '/^      annotations:/r /dev/stdin' dns/deployment.yaml
  block "$1" handlebars 1 >>dns/config/unbound.conf
}
find_leader() {
  leader=$(k get lease kubesup.dns.default -o 'jsonpath={.spec.holderIdentity}') && leader=${leader%%/*} &&
    all_answer leader.example A "$(k get pod "$leader" -o 'jsonpath={.status.podIP}')"
}
backend() { each_pod '{.status.podIP}:53' --selector=app.kubernetes.io/name=postgres; }

test_project_guides() {
  enter_project guides
  expect 0 "$(commands_of README.md 4 | sed -n 1p)"
  # The backend also tests a project without a TCP port.
  expect 0 "kubesup init postgres --image unbound:node --port 53/udp --template unbound.conf -- unbound -d -p -c unbound.conf"
  sed -i 's/replicas: 3/replicas: 1/' postgres/deployment.yaml
  expect 0 "kubectl apply -k postgres"
  run_commands docs/how-to/create-a-project.md 1
  add_snippets docs/how-to/create-a-project.md
  add_snippets docs/how-to/bind-a-service.md
  run_commands docs/how-to/bind-a-service.md 1
  await "the Pods list the backend" 180 'all_answer db.example TXT "$(backend)"'
  expect 0 "kubectl delete pods --selector=app.kubernetes.io/name=postgres"
  await "the Pods list the new backend" 90 'all_answer db.example TXT "$(backend)"'
  pass "the guides add a reload and a bind to the project"

  add_snippets docs/how-to/elect-a-leader.md
  run_commands docs/how-to/elect-a-leader.md 1
  await "the Pods name the leader" 90 find_leader
  expect 0 "kubectl delete pod $leader"
  await "the Pods name the next leader" 90 find_leader
  pass "the guide adds a leader to the project"
  expect 0 "kubectl delete -k dns && kubectl delete -k postgres"
}
