#!/usr/bin/env bash
# Rolls out ConfigMap edits to three Pods each of nginx, HAProxy and PgBouncer, which reload on a signal, while clients
# continuously send requests. The programs have no check hook, so only the canary's restart can reveal a refused edit.
# Called by tests/node/run.sh. Also requires the images pgbouncer:node and postgres:node.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/proxies.sh"
: "${POSTGRESQL:?}"

# Starts the server behind PgBouncer. It has one database for each edit, so that a query can report the edit.
deploy_postgres() {
  k apply -f - >/dev/null <<POSTGRES
apiVersion: v1
kind: Pod
metadata: {name: postgres}
spec:
  securityContext: {runAsUser: 65534}
  containers:
    - name: postgres
      image: docker.io/library/postgres:node
      env: [{name: PATH, value: '/usr/lib/postgresql/$POSTGRESQL/bin:/usr/bin:/bin'}, {name: PGDATA, value: /tmp/data}]
      command: [/bin/sh, -ec]
      args:
        - |
          initdb --no-sync --auth=trust --username=postgres
          echo 'host all all all trust' >>/tmp/data/pg_hba.conf
          printf 'CREATE DATABASE %s\n' first typo good | postgres --single -F postgres
          exec postgres -F -h '*' -k /tmp
      readinessProbe: {exec: {command: [pg_isready, --host=/tmp]}, periodSeconds: 5, timeoutSeconds: 5}
      volumeMounts: [{name: tmp, mountPath: /tmp}]
  volumes: [{name: tmp, emptyDir: {}}]
POSTGRES
  k wait --for=condition=Ready pod/postgres --timeout=120s >/dev/null || fail "PostgreSQL did not start: $(k logs postgres)"
}

# Writes a package for PgBouncer, with the manifests of the nginx example.
write_pgbouncer_package() {
  local package=$work/pgbouncer file
  mkdir -p "$package"/{config,hooks}
  for file in "$root"/examples/nginx/*.yaml; do sed s/nginx/pgbouncer/g "$file" >"$package/${file##*/}"; done
  printf '#!/bin/sh\nexec /usr/sbin/pgbouncer {{pkg.svc_config_path}}/pgbouncer.ini\n' >"$package/hooks/run"
  cat >"$package/config/pgbouncer.ini" <<CONFIG
[databases]
app = host=$(address_of postgres) user=postgres dbname={{cfg.edit}} connect_query='SET app.pod TO "{{sys.hostname}}"'
[pgbouncer]
listen_addr = 0.0.0.0
listen_port = 8080
unix_socket_dir =
auth_type = any
pool_mode = transaction
log_connections = 0
log_disconnections = 0
{{cfg.rules}}
CONFIG
}

# Like start_client, but sends queries from the PostgreSQL Pod. A successful query is recorded as HTTP status 200.
start_sql_client() {
  k exec -i postgres -- /bin/sh >>"$work/$proxy.requests" <<CLIENT &
while sleep 0.1; do
  psql --no-psqlrc --tuples-only --no-align --field-separator=' ' \
    --dbname='host=$service port=80 user=postgres dbname=app connect_timeout=10 sslmode=disable gssencmode=disable' \
    --command="SELECT 0, 200, current_setting('app.pod'), current_database()" 2>&1 </dev/null
done
CLIENT
  clients+=($!)
}

# Prints the Pods that have started their program more than once.
restarted_pods() {
  local all log pod
  all=$(pods) || fail "cannot list the Pods"
  for pod in $all; do
    log=$(k logs "$pod") || fail "cannot read the log of $pod"
    if [ "$(grep -c 'main process started' <<<"$log")" != 1 ]; then echo "$pod"; fi
  done
}

refused_edit() { # NAME RULE
  local canary restarted
  edit "$1" "$2"
  assert_rollout_fails "rolled back"
  await_serving first
  canary=$(restarted_pods)
  [ "$(wc -w <<<"$canary")" = 1 ] || fail "expected only the canary to restart, but these Pods did: $canary"
  grep -qF "$canary" "$work/$proxy.status" || fail "the failure does not name $canary: $(cat "$work/$proxy.status")"
  assert_no_failures "the $1 edit"
  pass "the $1 edit fails on the canary"

  # The ConfigMap still contains the edit.
  replace_pod "$canary" first
  restarted=$(restarted_pods)
  [ -z "$restarted" ] || fail "$restarted did not start with the stable revision"
  pass "a Pod that is created after the $1 edit starts with the stable revision"
}

signaled_edit() {
  local restarted
  good_edit
  restarted=$(restarted_pods)
  [ "$(wc -w <<<"$restarted")" = 1 ] || fail "expected only the canary to restart, but these Pods did: $restarted"
}

test_nginx() {
  copy_example
  rm "$work/nginx/hooks/"{check,reconfigure}
  deploy_proxy "kubesup.dev/health-check: 'http://:8080/', kubesup.dev/reconfigure: 'signal:HUP'"
  start_load "start_client http"
  refused_edit typo "no-such-directive;"
  # kubesup listens on this port.
  refused_edit busy-port "listen 9631;"
  signaled_edit
}

test_haproxy() {
  copy_example
  rm "$work/haproxy/hooks/check"
  deploy_proxy
  start_load "start_client http"
  refused_edit typo "no-such-directive"
  refused_edit busy-port "bind :9631"
  signaled_edit
}

test_pgbouncer() {
  deploy_postgres
  write_pgbouncer_package
  deploy_proxy "kubesup.dev/health-check: 'tcp://:8080', kubesup.dev/reconfigure: 'signal:HUP'"
  start_load start_sql_client
  refused_edit typo "no_such_parameter = 1"
  signaled_edit
}

deploy_backend
# The groups spend most of their time waiting, so test them concurrently.
tests=()
for proxy in nginx haproxy pgbouncer; do
  ("test_$proxy"; stop_load) &
  tests+=($!)
done
for test in "${tests[@]}"; do wait "$test"; done
