#!/usr/bin/env bash
# Creates projects from recipes, and edits settings that the programs read only at startup. Called by tests/node/run.sh.
# The arguments select tests, and the default is all tests.
#
# Unbound and Squid get a wrong and a right value for a startup setting, under load. Mosquitto gets both too, and its
# outage must be no longer than that of a plain StatefulSet. nginx must close no download, PostgreSQL must keep its
# rows, and every NATS subscriber must get a message.
#
# Node requirements: kubesup stock/nginx stock/unprivileged stock/unbound stock/squid stock/mosquitto stock/nats stock/postgres registry
# shellcheck disable=SC2329 # The loop at the end calls the tests by name.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"
. "$here/readme/project.sh"

instance=app
kind=deployment

# Prints the lines that a recipe requires in the user's file.
required_lines() { sed -n '/^required-lines: |$/,/^[^ ]/s/^  //p' "$root/config/recipes/$1.yaml"; } # RECIPE
create() { # RECIPE IMAGE FILE [FLAG...]
  expect 0 "kubesup init app --image $2 --file $3 ${*:4}" "recipe $1|$1 recipe"
  file=app/files/$3
}
apply() { expect "$1" "kubectl apply -k app && kubesup rollout status $kind/app --wait --show-output" "${@:2}"; } # STATUS [PATTERN]
first_pod() { project_pods '{.metadata.name}' | sed -n 1p; }
replace_pod() {
  k delete pod "$(first_pod)" >/dev/null
  expect 0 "kubectl rollout status $kind/app && kubesup rollout status $kind/app --wait"
}
deploy_with_storage() {
  kind=statefulset
  k apply -k app >/dev/null
  provide_volumes
  apply 0
}

# Applies a wrong value of a startup setting, and then a right one, while a client sends requests to three Pods.
edit_startup_setting() { # SETTING WRONG_LINE ERROR RIGHT_LINE
  local before
  before=$(project_containers)
  cp "$file" good
  echo "$2" >>"$file"
  apply 1 "$3"
  grep -q "a reload cannot apply $1 in" output || fail "the command does not name the setting: $(cat output)"
  await "the canary has rolled back" 90 '[ "$(project_pods "{.status.containerStatuses[0].ready}" | xargs)" = "true true true" ]'
  [ "$(restarted_programs)" = 1 ] || fail "the wrong value has reached $(restarted_programs) Pods"
  { cat good && echo "$4"; } >"$file"
  apply 0 "a reload cannot apply"
  [ "$(project_containers)" = "$before" ] || fail "an edit replaced a Pod or restarted a container"
  assert_only_successes
  pass "$suite: a wrong $1 fails on the canary, and a right value restarts every program. $(count_requests)"
}

edit_nginx() { # IMAGE PORT
  local pids port=$2
  echo "server { listen $2; location / { return 200 Hello; } location /download { alias /usr/sbin/nginx; limit_rate 2k; } }" >default.conf
  create nginx "$1" default.conf
  apply 0
  pids=$(project_pids)
  sed -i s/Hello/Bonjour/ "$file"
  expect 0 "python3 $here/readme/downloads.py $(service_address):$port sh -c 'kubectl apply -k app && kubesup rollout status deployment/app --wait'" 'closed 0 of 30'
  [ "$(project_pids)" = "$pids" ] || fail "the edit has restarted nginx"
  greets() { serves "$1:$port" "$2"; }
  replace_pod
  every_pod greets Bonjour || fail "a Pod lacks the edit"
  pass "$suite: an edit closes none of 30 downloads, and a new Pod serves it too"
}
test_official() { edit_nginx nginx 80; }
test_unprivileged() { edit_nginx nginxinc/nginx-unprivileged 8080; }

test_single() {
  echo 'server { listen 80; return 200 Hello; }' >default.conf
  create nginx nginx default.conf --replicas 1
  apply 0
  send_requests
  sed -i 's/listen 80/& rcvbuf=64k/; s/Hello/Bonjour/' "$file"
  apply 1 'was not applied: the change to rcvbuf in default.conf needs a restart'
  [ "$(restarted_programs)" = 0 ] && serves "$(service_address)" Hello || fail "the edit has touched the only Pod"
  expect 0 "$(grep -o 'kubectl rollout restart [a-z/]*' output) && kubesup rollout status deployment/app --wait"
  serves "$(service_address)" Bonjour || fail "the new Pod lacks the edit"
  assert_only_successes
  pass "$suite: the edit fails untouched, and the named command applies it. $(count_requests)"
}

test_unbound() {
  { required_lines unbound && printf '%s\n' server: '  access-control: 0.0.0.0/0 allow' '  local-data: "app.example. A 192.0.2.1"'; } >unbound.conf
  create unbound klutchell/unbound unbound.conf
  apply 0
  send_requests dns.py app.example --repeat
  edit_startup_setting interface '  interface: 192.0.2.53' "can't bind socket" '  interface: 0.0.0.0@5353'
  listens() { : <"/dev/tcp/$1/$2"; }
  every_pod listens 5353 || fail "a Pod does not listen on the new port"
  replace_pod
  every_pod listens 5353 || fail "the new Pod differs"
}

test_squid() {
  # Squid responds to each request itself, so it contacts no other host.
  { required_lines squid && printf '%s\n' 'acl any src all' 'http_access deny any' 'deny_info 200:ERR_ACCESS_DENIED any'; } >squid.conf
  create squid ubuntu/squid squid.conf
  apply 0
  http_proxy=http://$(service_address):3128 no_proxy='' send_requests
  edit_startup_setting cache_dir 'cache_dir ufs /nonexistent/cache 10 1 1' 'Failed to make swap directory' 'max_filedescriptors 4321'
  has_limit() {
    local pod
    for pod in $(project_pods '{.metadata.name}'); do
      k exec "$pod" -- cat "/proc/$(main_pid "$pod")/limits" | grep -E '^Max open files +4321 ' >/dev/null || return
    done
  }
  has_limit || fail "a Pod lacks the new limit"
  replace_pod
  has_limit || fail "the new Pod differs"
}

# Prints the longest time in milliseconds for which a Service's broker accepted no client, while a command ran.
outage() { # SERVICE COMMAND
  expect 0 "python3 $here/recipes/outage.py $(instance=$1 service_address) sh -c '$2'"
  tail -n 1 output
}
test_mosquitto() {
  local own control
  printf '%s\n' 'listener 1883' 'allow_anonymous true' >mosquitto.conf
  create mosquitto eclipse-mosquitto mosquitto.conf
  deploy_with_storage
  k create configmap control --from-file=mosquitto.conf >/dev/null
  k apply -f "$here/recipes/mosquitto-control.yaml" >/dev/null
  k rollout status statefulset/control >/dev/null

  printf '%s\n' 'listener 1883' 'allow_anonymous false' 'log_dest stdrr' >"$file"
  apply 1 'Invalid log_dest value'
  { cat mosquitto.conf && echo 'listener 1884 192.0.2.1'; } >"$file"
  apply 1 'Cannot assign requested address'
  await "the broker accepts clients again" 60 "python3 $here/recipes/outage.py $(service_address) true"

  { cat mosquitto.conf && echo 'listener 1884'; } >"$file"
  own=$(outage app 'kubectl apply -k app && kubesup rollout status statefulset/app --wait')
  control=$(outage control 'kubectl rollout restart statefulset/control && kubectl rollout status statefulset/control')
  : <"/dev/tcp/$(project_pods '{.status.podIP}')/1884" || fail "the broker lacks the new listener"
  replace_pod
  : <"/dev/tcp/$(project_pods '{.status.podIP}')/1884" || fail "the new Pod differs"
  [ "$own" -le "$control" ] || fail "the broker was down for $own ms, but only for $control ms in a plain StatefulSet"
  pass "$suite: a wrong listener fails. A right one stops the broker for $own ms, and a plain StatefulSet for $control ms"
}

test_nats() {
  echo 'max_payload: 1000' >nats-server.conf
  create nats nats nats-server.conf
  kind=statefulset
  apply 0
  sed -i s/1000/2000/ "$file"
  expect 0 "python3 $here/recipes/subscribers.py $(service_address) sh -c 'kubectl apply -k app && kubesup rollout status statefulset/app --wait'"
  pass "$suite: after an edit, $(tail -n 1 output)"
}

test_postgres() {
  sql() { k exec app-0 -c main -- psql -h 127.0.0.1 -U postgres -Atc "$1"; }
  required_lines postgresql >postgresql.conf
  create postgresql postgres postgresql.conf
  echo example >app/password
  enable_password
  deploy_with_storage
  sql 'create table numbers as select generate_series(1, 1000)' >/dev/null

  echo 'shared_bufers = 32MB' >>"$file"
  apply 1 'unrecognized configuration parameter'
  [ "$(restarted_programs)" = 0 ] || fail "the typo has stopped the database"
  sed -i s/bufers/buffers/ "$file"
  apply 0
  [ "$(sql 'show shared_buffers') $(sql 'select count(*) from numbers')" = '32MB 1000' ] || fail "the edit has lost rows, or has no effect"
  replace_pod
  [ "$(sql 'show shared_buffers') $(sql 'select count(*) from numbers')" = '32MB 1000' ] || fail "the new Pod lacks the rows or the edit"
  pass "$suite: 1000 rows survive a typo, an edit and a new Pod"
}
# Follows "Add a password" in docs/how-to/operate-a-project.md.
enable_password() {
  sed -i '/^# secretGenerator:/,$s/^# //' app/kustomization.yaml
  sed -i '/# - {name: secrets,/s/# //' app/statefulset.yaml
}

mkdir "$NODE_WORK/bin"
ln -st "$NODE_WORK/bin" "$KUBECTL" "$NODE_KUBESUP"
export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
serve_images "$NODE_STOCK"/*.tar
push_image "$NODE_STOCK/unprivileged.tar" nginxinc/nginx-unprivileged
[ $# -gt 0 ] || set -- unbound squid mosquitto postgres official unprivileged single nats
tests=()
for name; do
  (
    enter_project "$name"
    "test_$name"
  ) &
  tests+=($!)
done
result=0
for test in "${tests[@]}"; do wait "$test" || result=1; done
exit $result
