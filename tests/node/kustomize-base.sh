#!/usr/bin/env bash
# Tests the kustomize base and components in manifests/, by adding kubesup to unmodified nginx and PostgreSQL images.
# Each image keeps its standard command and stop signal, and is configured from a ConfigMap. The namespace enforces the
# restricted Pod Security Standard. Called by tests/node/run.sh.
#
# The tests cover a killed program after an invalid edit, each image's stop signal, and the deletion of a leader.
#
# Node requirements: kubesup nginx postgres
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP_TAG:?}" "${POSTGRESQL:?}"
namespace=restricted
k create namespace restricted >/dev/null
k label namespace restricted pod-security.kubernetes.io/enforce=restricted >/dev/null

# Writes a kustomize overlay that uses the image tags available on this node.
overlay() { # DIRECTORY RESOURCES EXTRA_YAML
  mkdir -p "$1"
  cat >"$1/kustomization.yaml" <<KUSTOMIZATION
namespace: restricted
resources: [$2]
images: [{name: kubesup, newTag: $NODE_KUBESUP_TAG}, {name: nginx, newTag: node}]
$3
KUSTOMIZATION
}
await_ready() { # STATEFULSET REPLICAS
  await "$1 has $2 ready replicas" 60 '[ "$(k get statefulset '"$1"' -o jsonpath={.status.readyReplicas})" = '"$2"' ]'
}
restarts() { containers | sort; }
# Deletes a Pod and saves its complete log.
stop() { # POD
  k logs "$1" --container=main --follow >"$NODE_WORK/$1.log" 2>&1 &
  local follower=$!
  await "the log of $1 is streaming" 10 '[ -s "$NODE_WORK/'"$1"'.log" ]'
  k delete pod "$1" --wait >/dev/null
  wait $follower || true
}

# Makes an invalid edit, then kills the program. The program must restart with the previous configuration. CONDITION is
# true if that is in effect. RESTARTS is 1 if the Pod's on-exit setting lets Kubernetes restart the container.
assert_rejected() { # POD CONFIGMAP KEY VALUE CONDITION RESTARTS
  local address old_pid old_process expected queried=$1
  # shellcheck disable=SC2034 # The condition uses it.
  address=$(k get pod "$1" -o 'jsonpath={.status.podIP}')
  api() { forwarded_get "$queried" "$1"; }
  # The first "pid" field is the main process. Later fields belong to last_changes.
  main_pid() { api v1/status | tr -d ' \n' | awk -F '"pid":' '{ split($2, pid, ","); print pid[1] }'; }
  # shellcheck disable=SC2329 # The condition of `await` calls it.
  revision() { api metrics | grep "^kubesup_revision_info.*state=\"$1\"" | grep -o 'revision="[^"]*"'; }
  # An exit during the stability window would also fail the current revision.
  await "the latest revision of $1 is stable" 60 'stable=$(revision stable) && [ "$stable" = "$(revision latest)" ]'
  # shellcheck disable=SC2034 # The last condition uses it.
  expected=$(restarts | sed "s/^\($(k get pod "$1" -o 'jsonpath={.metadata.uid}')\) 0$/\1 $6/")
  old_pid=$(main_pid)
  # A new container can reuse the PID.
  # shellcheck disable=SC2034 # A condition uses it.
  old_process="$old_pid $(restarts)"
  k patch configmap "$2" --type=merge -p "{\"data\": {\"$3\": \"$4\"}}" >/dev/null
  await "$1 rejects $3=$4" 20 'api "readyz?verbose" | grep -qF "the check hook exited with status 1"'
  k exec "$1" -c main -- /bin/sh -c "kill -9 $old_pid"
  await "$1 is ready with a new process" 30 'pid=$(main_pid) && [ -n "$pid" ] && [ "$pid $(restarts)" != "$old_process" ] && api readyz | grep -qx ok'
  await "$1 uses the previous configuration" 20 "$5"
  await "Kubernetes counts $6 restarts of $1, and no others" 20 '[ "$(restarts)" = "$expected" ]'
}

# nginx uses tests/packaging/overlay, with leader election enabled. Every Pod must validate each edit, so the rollout is
# parallel.
dir=$NODE_WORK/nginx
mkdir -p "$dir"
overlay "$dir" "$(realpath --relative-to="$(realpath "$dir")" "$(realpath "$root")/tests/packaging/overlay")" "patches:
  - target: {kind: StatefulSet}
    patch: |-
      - {op: add, path: /spec/template/metadata/annotations/kubesup.dev~1topology, value: leader}
      - {op: add, path: /spec/template/metadata/annotations/kubesup.dev~1rollout, value: parallel}"
k apply -k "$dir" >/dev/null
await_ready shop-web 3
address=$(k get pod shop-web-0 -o 'jsonpath={.status.podIP}')
page() { curl -sS --max-time 5 "http://$address:8080/"; }
await "nginx lists its three peers" 10 '[ "$(page | grep -o "10\.244\.0\.[0-9]*" | sort -u | wc -l)" = 3 ]'
pass "unmodified nginx serves a page from a ConfigMap template in a restricted Pod"
assert_rejected shop-web-0 shop-config worker_connections many 'page | grep -q shop' 1
before=$(restarts)
k patch configmap shop-config --type=merge -p '{"data": {"worker_connections": "78"}}' >/dev/null
await "the valid edit is rendered" 20 'k exec shop-web-0 -c main -- /bin/cat /kubesup/svc/shop/config/nginx.conf | grep -q "worker_connections 78"'
[ "$(restarts)" = "$before" ] || fail "an edit restarted a container: $(restarts)"
pass "nginx never loads an invalid configuration, even after it is killed, and then gets a valid edit"
holder() { k get lease kubesup.shop-peers.default -o 'jsonpath={.spec.holderIdentity}'; } # <pod>/<container>/<uid>/<nonce>
# Stop a follower. A demotion can stop the leader's program before the kubelet's signal arrives.
await "a leader is elected" 20 '[ -n "$(holder)" ]'
if [[ $(holder) == shop-web-2/* ]]; then pod=shop-web-1; else pod=shop-web-2; fi
stop $pod
# SIGQUIT shuts nginx down gracefully. For SIGTERM, nginx would log "signal 15".
grep -q "signal 3 (SIGQUIT) received" "$NODE_WORK/$pod.log" || fail "nginx did not receive SIGQUIT: $(tail -n 20 "$NODE_WORK/$pod.log")"
pass "nginx receives the image's STOPSIGNAL, SIGQUIT"

# Test failover by deleting the Pod that holds the Lease.
await_ready shop-web 3
await "a leader is elected" 20 '[ -n "$(holder)" ]'
old_holder=$(holder)
pod=${old_holder%%/*}
deleted=$(date +%s%N)
k delete pod "$pod" --wait=false >/dev/null
await "another Pod is the leader" 10 'new_holder=$(holder) && [ -n "$new_holder" ] && [ "${new_holder%%/*}" != "$pod" ]'
elapsed_ms=$((($(date +%s%N) - deleted) / 1000000))
await "the previous leader is ready again" 60 '[ "$(k get pod "$pod" -o "jsonpath={.metadata.deletionTimestamp}{.status.containerStatuses[0].ready}")" = true ]'
# shellcheck disable=SC2154 # A condition of `await` sets `new_holder`.
[ "$(holder)" = "$new_holder" ] || fail "leadership moved from $new_holder to $(holder) when $pod was recreated"
pass "${new_holder%%/*} becomes the leader $elapsed_ms ms after $pod is deleted, and remains the leader"
k delete -k "$dir" --wait >/dev/null
await "the nginx Pods are deleted" 60 'remaining=$(k get pods -o name) && [ -z "$remaining" ]'

# Deploys a single replica of an image, with the image's standard command as args.
deploy() { # NAME ARGS TEMPLATE_FILE HOOK_FILES
  local dir=$NODE_WORK/$1 manifests
  manifests=$(realpath --relative-to="$(realpath "$dir")" "$(realpath "$root")/manifests")
  overlay "$dir" "$manifests/base, workload.yaml" "components: [$manifests/components/init-container, $manifests/components/restricted]
namePrefix: $1-
generatorOptions: {disableNameSuffixHash: true}
configMapGenerator: [{name: templates, files: [$3]}, {name: hooks, files: [$4]}]
patches:
  - target: {kind: Role, name: kubesup}
    patch: |-
      - {op: add, path: /rules/2/resourceNames/-, value: templates}
      - {op: add, path: /rules/2/resourceNames/-, value: hooks}"
  cat >"$dir/workload.yaml" <<WORKLOAD
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: it}
spec:
  serviceName: peers
  selector: {matchLabels: {kubesup.dev/supervised: "true"}}
  template:
    metadata:
      labels: {kubesup.dev/supervised: "true", app.kubernetes.io/name: $1}
      annotations: {kubesup.dev/config: $1-config, kubesup.dev/templates: $1-templates, kubesup.dev/hooks: $1-hooks}
    spec:
      serviceAccountName: kubesup
      containers:
        - name: main
          image: docker.io/library/$1:node
          args: $2
          readinessProbe: {httpGet: {path: /readyz, port: 9631}, periodSeconds: 1}
          volumeMounts: [{name: tmp, mountPath: /tmp}, {name: data, mountPath: /data}]
      volumes: [{name: tmp, emptyDir: {}}, {name: data, emptyDir: {}}]
WORKLOAD
  k apply -k "$dir" >/dev/null
  await_ready "$1-it" 1
}

# An init hook creates the PostgreSQL database, which is usually the job of an entrypoint script.
programs=/usr/lib/postgresql/$POSTGRESQL/bin
mkdir -p "$NODE_WORK/postgres"
cat >"$NODE_WORK/postgres/postgresql.conf" <<'CONF'
listen_addresses = '*'
unix_socket_directories = '/tmp'
work_mem = {{default "4MB" cfg.work_mem}}
CONF
cat >"$NODE_WORK/postgres/init" <<INIT
#!/bin/sh
[ -e /data/base/PG_VERSION ] || exec $programs/initdb -D /data/base -U postgres -A trust --locale=C -E UTF8
INIT
printf '#!/bin/sh\nexec %s/pg_ctl reload -D /data/base\n' "$programs" >"$NODE_WORK/postgres/reconfigure"
# To validate the new files, the check hook uses their directory as the data directory and prints a setting.
printf '#!/bin/sh\nexec %s/postgres -C work_mem -D {{pkg.svc_config_path}}\n' "$programs" >"$NODE_WORK/postgres/check"
deploy postgres "[$programs/postgres, -D, /data/base, -c, config_file=/kubesup/svc/postgres/config/postgresql.conf]" postgresql.conf "check, init, reconfigure"
setting() { k exec postgres-it-0 -c main -- "$programs/psql" -h /tmp -U postgres -Atc 'show work_mem'; }
await "PostgreSQL uses the template's default work_mem" 30 '[ "$(setting)" = 4MB ]'
k patch configmap postgres-config --type=merge -p '{"data": {"work_mem": "7MB"}}' >/dev/null
await "PostgreSQL is reconfigured" 10 '[ "$(setting)" = 7MB ]'
[ "$(restarts | awk '{ print $2 }')" = 0 ] || fail "PostgreSQL was restarted"
assert_rejected postgres-it-0 postgres-config work_mem lots '[ "$(setting)" = 7MB ]' 0
stop postgres-it-0
# SIGINT requests a fast shutdown. SIGTERM would request a smart shutdown, which waits for every client.
grep -q "received fast shutdown request" "$NODE_WORK/postgres-it-0.log" || fail "PostgreSQL did not receive SIGINT: $(tail -n 20 "$NODE_WORK/postgres-it-0.log")"
grep -q "database system is shut down" "$NODE_WORK/postgres-it-0.log" || fail "PostgreSQL did not shut down gracefully: $(tail -n 20 "$NODE_WORK/postgres-it-0.log")"
pass "unmodified PostgreSQL starts, reloads, survives an invalid edit and receives the image's STOPSIGNAL, SIGINT, in a restricted Pod"
k delete -k "$NODE_WORK/postgres" --wait >/dev/null
