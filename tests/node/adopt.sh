#!/usr/bin/env bash
# Adopts existing workloads under traffic, and edits them. Called by tests/node/run.sh. The arguments select tests, and
# the default is all tests except `adopt`, which readme.sh runs.
#
# The workloads are in tests/adoption: HAProxy, Mosquitto, CoreDNS, plain manifests and a base with two overlays. Other
# tests restart nginx under its liveness probe, and compare the time of an edit with a project's.
#
# Node requirements: kubesup stock/nginx stock/haproxy stock/mosquitto stock/coredns registry
# shellcheck disable=SC2329 # The loop at the end calls the tests by name.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"
. "$here/readme/project.sh"
. "$here/readme/adopt.sh"

adopt() {
  expect 0 "kubesup adopt -k deploy && kubesup check --strict -k deploy"
  commit "Adopt the workload"
  apply_edit 0
  await_old_pods
}
pod_address() { project_pods '{.status.podIP}'; }
assert_same_containers() { [ "$(project_containers)" = "$1" ] || fail "an edit replaced a Pod or restarted a container"; }

test_haproxy() {
  local before
  instance=proxy workload=deployment/proxy
  enter_repository haproxy haproxy restricted
  deploy_original
  await "the Service responds" 30 'serves "$(service_address)" Hello'
  send_requests
  adopt
  before=$(project_containers && project_pids)
  greets() { serves "$1:8080" "$2"; }
  sed -i s/Hello/Bonjour/ deploy/haproxy.cfg
  apply_edit 0
  every_pod greets Bonjour || fail "a Pod lacks the edit"
  sed -i s/maxconn/maxcon/ deploy/haproxy.cfg
  apply_edit 1 "unknown keyword 'maxcon'"
  [ "$(project_containers && project_pids)" = "$before" ] || fail "an edit replaced a Pod or restarted a program"
  ! k exec "$workload" -- touch /usr/local/etc/haproxy/other 2>/dev/null || fail "the directory is no longer read-only"
  replace_a_pod
  await "the new Pod equals the others" 60 'every_pod greets Bonjour'
  revert_adoption
  every_pod greets Hello || fail "a Pod lacks the original file"
  assert_only_successes
  pass "$suite: the adoption, an edit, a typo, a new Pod and the revert. $(count_requests)"
}

test_mosquitto() {
  local before
  instance=broker workload=statefulset/broker
  enter_repository mosquitto mosquitto
  k apply -k deploy >/dev/null
  provide_volumes
  deploy_original
  k exec broker-0 -- sh -c 'echo kept >/mosquitto/data/note'
  # Runs a command under traffic. The output ends with the longest outage, in milliseconds.
  with_clients() { expect "$1" "python3 $here/recipes/outage.py $(service_address) sh -c '$2'" "${@:3}"; }
  local apply="kubectl apply -k deploy && kubesup rollout status $workload --wait --show-output"
  expect 0 "kubesup adopt -k deploy && kubesup check --strict -k deploy" 'run kubectl delete pod broker-0'
  with_clients 0 "$apply"
  pass "$suite: the adoption stops the only broker for $(tail -n 1 output) ms"

  before=$(project_containers && project_pids)
  echo 'connection_messages false' >>deploy/mosquitto.conf
  with_clients 0 "$apply"
  logs_no_client() {
    python3 "$here/recipes/outage.py" "$(pod_address)" sleep 1 >/dev/null && ! k logs broker-0 --since=1s | grep 'New client connected'
  }
  logs_no_client || fail "the broker lacks the edit"
  echo 'log_dest stdrr' >>deploy/mosquitto.conf
  with_clients 1 "$apply" 'Invalid log_dest value'
  [ "$(project_containers && project_pids)" = "$before" ] || fail "an edit replaced the Pod or restarted the broker"
  replace_a_pod
  logs_no_client && [ "$(k exec broker-0 -- cat /mosquitto/data/note)" = kept ] || fail "the new Pod lacks the edit or the data"
  pass "$suite: an edit, a typo and a new Pod keep the volume's data"
}

test_coredns() {
  local before
  instance=dns workload=daemonset/dns
  enter_repository coredns coredns
  # The workload has no Service, but its clients need an address that outlives the Pod.
  k apply -f - >/dev/null <<SERVICE
apiVersion: v1
kind: Service
metadata: {name: dns}
spec:
  selector: {app.kubernetes.io/instance: dns}
  ports: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53}]
SERVICE
  deploy_original
  await "the Service responds" 30 '! python3 "$here/readme/dns.py" "$(service_address)" app.example | grep failed'
  send_requests dns.py app.example --repeat
  adopt
  resolves() { [ "$(python3 "$here/readme/dns.py" "$(pod_address)" app.example | xargs)" = "ok $1 ok $1" ]; }
  pass "$suite: the adoption replaces the node's only Pod. $(count_requests)"

  before=$(project_containers && project_pids)
  await "the Service responds again" 30 '! tail -n 20 requests | grep failed'
  local first=$(($(wc -l <requests) + 1))
  sed -i s/192.0.2.1/192.0.2.2/ deploy/dns.yaml
  apply_edit 0
  resolves 192.0.2.2 || fail "the Pod lacks the edit"
  sed -i s/errors/erors/ deploy/dns.yaml
  apply_edit 1 "Unknown directive 'erors'"
  resolves 192.0.2.2 || fail "the typo has stopped the server"
  [ "$(project_containers && project_pids)" = "$before" ] || fail "an edit replaced the Pod or restarted the server"
  # A reload closes the open TCP connections.
  ! tail -n "+$first" requests | grep SOCK_DGRAM || fail "an edit has failed a query over UDP"
  replace_a_pod
  await "the new Pod has the edit" 60 'resolves 192.0.2.2'
  pass "$suite: an edit, a typo and a new Pod. $(count_requests)"
}

test_plain() {
  enter_repository plain nginx
  issue_certificate first
  kubectl kustomize deploy | sed -E 's/(web-conf)-[a-z0-9]+/\1/' >web.yaml
  expect 0 "kubectl apply -f web.yaml && kubectl rollout status $workload"
  await "the Service responds" 30 'serves "$(service_address)" Hello'
  send_requests
  run_commands "$adoption#adopt-plain-manifests" 1
  await_old_pods
  sed -i s/Hello/Bonjour/ web-kubesup.yaml
  run_lines "$(commands_of "$adoption#adopt-plain-manifests" 1 | sed 1d)"
  assert_response Bonjour
  assert_only_successes
  pass "$suite: the printed manifests take an edit. $(count_requests)"
}

# Two overlays rename one base, and run in one namespace.
test_overlays() {
  local name before
  enter_repository overlays nginx
  issue_certificate first
  for name in prod staging; do
    mkdir "$name"
    sed "s/Hello/$name/" deploy/conf.d/default.conf >"$name/default.conf"
    cat >"$name/kustomization.yaml" <<OVERLAY
resources: [../deploy]
namePrefix: $name-
labels: [{pairs: {app.kubernetes.io/instance: $name-web}, includeSelectors: true}]
configMapGenerator: [{name: web-conf, behavior: merge, files: [default.conf]}]
OVERLAY
    expect 0 "kubectl apply -k $name && kubectl rollout status deployment/$name-web"
  done
  instance=prod-web
  await "the Service responds" 30 'serves "$(service_address)" prod'
  send_requests
  run_commands "$adoption#adopt-a-base-with-overlays" 1
  # An overlay that was applied too early keeps serving.
  sed -i '/^transformers:/,$d' staging/kustomization.yaml
  expect 1 "kubesup check -k staging" 'kubesup adopt -k'
  expect 0 "kubectl apply -k staging && kubectl rollout status deployment/staging-web && kubesup adopt -k staging"
  for name in prod staging; do
    expect 0 "kubesup check --strict -k $name && kubectl apply -k $name && kubesup rollout status deployment/$name-web --wait"
  done
  await_old_pods
  before=$(project_containers)
  sed -i s/prod/Welcome/ prod/default.conf
  expect 0 "kubectl apply -k prod && kubesup rollout status deployment/prod-web --wait"
  assert_response Welcome
  instance=staging-web await_response staging
  assert_same_containers "$before"
  assert_only_successes
  pass "$suite: an edit reaches only its own overlay. $(count_requests)"
}

# The old nginx keeps its downloads for 20 seconds with a closed port. The original probe fails after 3 seconds.
test_liveness() {
  local before
  enter_repository liveness nginx
  issue_certificate first
  sed -i 's/^\( *\)livenessProbe:/&\n\1  periodSeconds: 1/; s/^\( *\)containers:/\1terminationGracePeriodSeconds: 20\n&/' deploy/deployment.yaml
  deploy_original
  await "the Service responds" 30 'serves "$(service_address)" Hello'
  send_requests
  adopt
  before=$(project_containers)
  for address in $(pod_address); do curl -s "$address/download" >/dev/null & done
  sed -i 's/listen 80/& rcvbuf=64k/; s/Hello/Bonjour/' deploy/conf.d/default.conf
  apply_edit 0 'a reload cannot apply rcvbuf'
  assert_response Bonjour
  [ "$(restarted_programs)" = 3 ] || fail "the edit has restarted $(restarted_programs) programs"
  assert_same_containers "$before"
  assert_only_successes
  pass "$suite: a slow restart outlasts the liveness probe. $(count_requests)"

  local pod
  pod=$(project_pods '{.metadata.name}' | sed -n 1p)
  k exec "$pod" -- sh -c 'for pid in $(grep -lsx nginx /proc/[0-9]*/comm | cut -d/ -f3); do kill -STOP "$pid"; done'
  await "the probe has restarted the hung container" 120 '[ "$(k get pod "$pod" -o "jsonpath={.status.containerStatuses[0].restartCount}")" = 1 ]'
  await_response Bonjour
  pass "$suite: the probe still restarts a hung program"
}

# Prints the milliseconds that an edit of a file takes.
time_edit() { # KUSTOMIZATION WORKLOAD FILE
  local began=${EPOCHREALTIME/./}
  echo "# $began" >>"$3"
  expect 0 "kubectl apply -k $1 && kubesup rollout status $2 --wait"
  echo $(((${EPOCHREALTIME/./} - began) / 1000))
}
# The project has a live directory too.
test_speed() {
  local adopted=0 project=0
  enter_repository speed nginx
  issue_certificate first
  mkdir conf.d && cp deploy/conf.d/default.conf conf.d
  expect 0 "kubesup init app --image nginx --file conf.d=/etc/nginx/conf.d && kubectl apply -k app"
  adopt
  expect 0 "kubesup rollout status deployment/app --wait"
  for _ in 1 2 3; do
    adopted=$((adopted + $(time_edit deploy deployment/web deploy/conf.d/default.conf)))
    project=$((project + $(time_edit app deployment/app app/files/conf.d/default.conf)))
  done
  [ $((adopted * 10)) -le $((project * 12)) ] || fail "three edits took $adopted ms, but only $project ms in a project"
  pass "$suite: three edits take $adopted ms, and $project ms in a project"
}

mkdir "$NODE_WORK/bin"
ln -st "$NODE_WORK/bin" "$KUBECTL" "$NODE_KUBESUP"
export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
serve_images "$NODE_STOCK"/*.tar
[ $# -gt 0 ] || set -- haproxy mosquitto coredns plain overlays liveness speed
tests=()
for name; do
  "test_$name" &
  tests+=($!)
done
result=0
for test in "${tests[@]}"; do wait "$test" || result=1; done
exit $result
