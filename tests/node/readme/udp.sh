# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Tests a project that serves UDP, runs in a restricted namespace, and restarts its program for each edit. Sourced by
# readme.sh.

init_unbound() { # PROJECT FLAG..., as shell code
  echo 'server: interface: 0.0.0.0 access-control: 0.0.0.0/0 allow username: "" chroot: "" logfile: ""' >unbound.conf
  expect 0 "kubesup init $* --image unbound:node --user 65534 --template unbound.conf -- /usr/sbin/unbound -d -p -c unbound.conf"
}
answers() { [ "$(python3 "$here/readme/dns.py" "$1" app.example | uniq)" = "ok $2" ]; } # ADDRESS ANSWER
assert_answer() { every_pod answers "$1" || fail "a Pod does not answer $1"; } # ANSWER

test_udp() {
  local before instance=dns
  local deploy="kubectl apply -k $instance && kubesup rollout status deployment/$instance --wait"
  enter_project udp restricted
  init_unbound dns --port 53 --port 53/udp --health-check "'exec:nslookup localhost. 127.0.0.1'"
  echo 'local-data: "app.example. A {{cfg.address}}"' >>dns/config/unbound.conf
  echo 'address = "192.0.2.1"' >>dns/default.toml
  expect 0 "$deploy"
  assert_answer 192.0.2.1
  send_requests dns.py localhost --repeat
  before=$(project_containers)

  echo 'address = "192.0.2.2"' >dns/values.toml
  expect 0 "$deploy"
  assert_answer 192.0.2.2
  echo 'address = "192.0.2.x"' >dns/values.toml
  expect 1 "$deploy" '192\.0\.2\.x|local zones'
  await "the canary has rolled back" 90 'every_pod answers 192.0.2.2'
  [ "$(project_containers)" = "$before" ] || fail "an edit replaced a Pod or restarted a container"

  expect 0 "kubectl delete pod $(project_pods '{.metadata.name}' | sed -n 1p)"
  await "a new Pod has the stable value" 90 'every_pod answers 192.0.2.2'
  assert_only_successes
  pass "udp: Unbound restarts with a good value, and a new Pod starts after a bad value. $(count_requests)"
  expect 0 "kubectl delete -k dns"
}
