#!/usr/bin/env bash
# Runs examples/etcd while a client writes keys: bootstrap, scaling, Pod deletion, and restarts after an edit.
# Called by tests/node/run.sh.
#
# Node requirements: kubesup-binary etcd
set -euo pipefail
export LC_ALL=C
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
example=$(realpath "$root/examples/etcd")
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP:?}"
work=$NODE_WORK/etcd-example
mkdir -p "$work/logs"
interval=0.5

lines=$(cat "$example"/hooks/* "$example"/config/*.sh | grep -cvE '^\s*(#|$)')
[ "$lines" -le 26 ] || fail "the hooks have $lines lines of shell, expected at most 26"
pass "the hooks have $lines lines of shell"

"$here/dns.sh" >"$NODE_WORK/logs/dns.log" 2>&1 &
# The mounts replace the COPY instructions of the Dockerfile.
cp "$example"/*.yaml "$work"
cat >"$work/kustomization.yaml" <<KUSTOMIZATION
resources: [rbac.yaml, config-map.yaml, rollout-state.yaml, services.yaml, stateful-set.yaml, disruption-budget.yaml]
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: etcd}
      spec:
        template:
          metadata: {annotations: {kubesup.dev/stability-window: 3s}}
          spec:
            dnsPolicy: None
            dnsConfig: {nameservers: [192.168.199.1], searches: [default.svc.cluster.local]}
            containers:
              - name: etcd
                image: docker.io/library/etcd:node
                command: [/bin/kubesup]
                volumeMounts: [{name: binary, mountPath: /bin/kubesup}, {name: package, mountPath: /etcd}]
            volumes: [{name: binary, hostPath: {path: $NODE_KUBESUP}}, {name: package, hostPath: {path: $example}}]
KUSTOMIZATION
# A Pod cannot start until its volume exists. /run is a tmpfs, so a slow disk does not cause elections.
create_volume() { # ORDINAL
  mkdir -p "/run/volumes/$1"
  k create -f - >/dev/null <<VOLUME
apiVersion: v1
kind: PersistentVolume
metadata: {name: etcd-$1}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  claimRef: {namespace: default, name: data-etcd-$1}
  local: {path: /run/volumes/$1}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
VOLUME
}

addresses() { k get pods -o 'jsonpath={.items[*].status.podIP}'; }
call() { curl -sS --fail --max-time 5 "http://$1:2379/v3/$2" -d "$3"; } # ADDRESS METHOD JSON
values() { grep -o "\"$1\":\"[^\"]*" | cut -d'"' -f4 | sort; }          # FIELD
# Succeeds if exactly this many Pods exist, all are ready, and each lists the same Pods as the voting members of the
# original cluster.
has_members() { # COUNT
  local address all list
  [ "$(k get pods -o 'jsonpath={range .items[*]}{.metadata.deletionTimestamp}{.status.containerStatuses[0].ready}{"\n"}{end}')" = "$(seq "$1" | sed 's/.*/true/')" ] || return 1
  all=$(addresses) && [ -n "$all" ] || return 1
  for address in $all; do
    list=$(call "$address" cluster/member/list '{}') || return 1
    [ "$(values cluster_id <<<"$list")" = "$cluster" ] && [[ $list != *isLearner* ]] || return 1
    [ "$(values name <<<"$list")" = "$(seq -f etcd-%g 0 $(($1 - 1)))" ] || return 1
  done
}
member_ids() { call "$service" cluster/member/list '{}' | values ID; }

# Starts a write every 100 ms, and records the time and the key of each success. Writes overlap, so a slow response does
# not appear as a gap. The API expects Base64, and eight digits are valid Base64.
write_keys() {
  local key=10000000
  while sleep 0.1; do
    key=$((key + 1))
    { call "$service" kv/put "{\"key\": \"$key\"}" >/dev/null 2>&1 && echo "${EPOCHREALTIME/./} $key" >>"$work/writes"; } &
  done
}
await_write() {
  local count
  count=$(wc -l <"$work/writes")
  await "a write succeeds" 30 '[ "$(wc -l <"$work/writes")" -gt '"$count"' ]'
}
# Prints the longest time between two successful writes, in milliseconds.
longest_gap() { # FIRST_WRITE
  tail -n "+$1" "$work/writes" | sort -n | awk 'NR > 1 && $1 - last > max { max = $1 - last } { last = $1 } END { print int(max / 1000) }'
}
assert_no_lost_keys() {
  local address all lost
  await_write
  cut -d' ' -f2 "$work/writes" | sort >"$work/acknowledged"
  all=$(addresses) && [ -n "$all" ] || fail "cannot list the Pods"
  for address in $all; do
    await "$address returns its keys" 30 'call "$address" kv/range "{\"key\": \"AA==\", \"range_end\": \"AA==\"}" >"$work/range"'
    lost=$(values key <"$work/range" | comm -13 - "$work/acknowledged" | wc -l)
    [ "$lost" = 0 ] || fail "the member at $address lacks $lost acknowledged keys"
  done
}

# The kubelet deletes the log of a deleted Pod, so keep a hard link.
keep_logs() {
  local dir
  for dir in "$NODE_WORK"/logs/pods/default_etcd-*; do
    ln -f "$dir/etcd/0.log" "$work/logs/${dir##*/}" 2>/dev/null || true
  done
}
# Runs a function that restarts each member. Fails if two members were ever down together, which is a loss of quorum.
# A member is down from its stop signal until it has rejoined the cluster. Sets `gap` to the `longest_gap`.
observe_restarts() { # FUNCTION
  local since first
  keep_logs
  await_write
  since=$(date -u +%FT%T.%N) first=$(wc -l <"$work/writes")
  "$1"
  await "three members are ready" 60 'has_members 3'
  assert_no_lost_keys
  keep_logs
  awk -v since="$since" '$1 > since { split(FILENAME, pod, "/default_"); sub(/_.*/, "", pod[2])
    if (/received terminated signal/) print $1, pod[2], "down"
    if (/ready to serve client requests/) print $1, pod[2], "up" }' "$work"/logs/* | sort >"$work/events"
  awk '$3 == "down" { if (down) exit 1; down = $2; if (!seen[$2]++) members++ }
    $3 == "up" { if (down != $2) exit 1; down = "" }
    END { if (down || members != 3) exit 1 }' "$work/events" ||
    fail "the members did not restart one at a time during $1:"$'\n'"$(cat "$work/events")"
  gap=$(longest_gap "$first")
}
edit() { k patch configmap etcd-config --type=merge -p "{\"data\": {\"snapshot_count\": \"$1\"}}" >/dev/null; }
await_edit() { # VALUE
  local pod
  "$NODE_KUBESUP" rollout status statefulset/etcd --wait --timeout 3m >"$work/rollout" 2>&1 || fail "the rollout did not complete: $(cat "$work/rollout")"
  for pod in etcd-{0,1,2}; do
    await "$pod runs with the edit" 60 'k logs $pod | grep "snapshot count = " | tail -n 1 | grep -q "= '"$1"'$"'
  done
}
await_update() { k rollout status statefulset/etcd --timeout=180s >/dev/null || fail "the rolling update did not finish"; }
await_start() { await "$1 starts" 60 '[ "$(k get pod '"$1"' -o jsonpath={.status.phase})" = Running ]'; }

# The two delays are part of the scenario.
create_volume 0
k apply -k "$work" >/dev/null
service=$(k get service etcd-client -o 'jsonpath={.spec.clusterIP}')
await_start etcd-0
sleep 30
status=$(forwarded_get etcd-0 'readyz?verbose')
grep -q '^\[-\]members' <<<"$status" || fail "etcd-0 is not waiting for a second member: $status"
create_volume 1
await_start etcd-1
started=$SECONDS
await "two members are ready" 60 '[ "$(k get statefulset etcd -o jsonpath={.status.readyReplicas})" = 2 ]'
await "the Service responds" 30 'call "$service" cluster/member/list {} >"$work/list"'
cluster=$(values cluster_id <"$work/list")
touch "$work/writes"
write_keys &
await_write
sleep $((started + 30 > SECONDS ? started + 30 - SECONDS : 0))
for ordinal in 2 3 4; do create_volume $ordinal; done
await "three members form one cluster" 90 'has_members 3'
assert_no_lost_keys
pass "Pods that start 30 s apart form one cluster"

set_quota() { k patch configmap etcd-config --type=merge -p "{\"data\": {\"quota_backend_bytes\": $1}}" >/dev/null; }
rollout_status() { "$NODE_KUBESUP" rollout status statefulset/etcd --wait --timeout 3m >"$work/rollout" 2>&1; }
rollout_status || fail "the first revision did not become stable: $(cat "$work/rollout")"
set_quota '"4096"'
! rollout_status || fail "a quota below the database's size was rolled out"
grep -q 'check hook' "$work/rollout" || fail "the check hook did not reject the quota: $(cat "$work/rollout")"
await_write
set_quota null
rollout_status || fail "the revert did not complete: $(cat "$work/rollout")"
pass "a quota below the database's size is rejected, and writes continue"

alarm() { call "$service" maintenance/alarm "{\"action\": \"$1\", \"alarm\": \"NOSPACE\", \"memberID\": $(member_ids | sed -n 1p)}" >/dev/null; }
health() { curl -sS --max-time 5 "http://$(addresses | cut -d' ' -f1):9631/services/etcd/default/health" | values status; }
alarm ACTIVATE
await "the health check reports the alarm" 30 '[ "$(health)" = WARNING ]'
alarm DEACTIVATE
await "the member is healthy again" 30 '[ "$(health)" = OK ]'
await_write
await "the budget allows one disruption" 30 '[ "$(k get pdb etcd -o jsonpath={.status.disruptionsAllowed})" = 1 ]'
pass "an alarm is a WARNING, and the budget allows one disruption"

original=$(member_ids)
first=$(wc -l <"$work/writes")
k scale statefulset etcd --replicas=5 >/dev/null
await "the cluster has five members" 120 'has_members 5'
assert_no_lost_keys
cat "$NODE_WORK"/logs/pods/default_etcd-*/etcd/*.log >"$work/scale-up.log" || fail "cannot read the logs of the members"
! grep "received terminated signal" "$work/scale-up.log" || fail "a member stopped during the scale-up"
gap=$(longest_gap "$first")
# A busy machine can cause an election, which takes up to twice etcd's election timeout of 1 s.
[ "$gap" -le 3000 ] || fail "the scale-up stopped writes for $gap ms"
pass "the cluster scales from 3 to 5 members without losing a key, with at most $gap ms between writes"
k scale statefulset etcd --replicas=3 >/dev/null
await "the cluster has three members" 120 'has_members 3'
assert_no_lost_keys
pass "the cluster scales from 5 to 3 members without losing a key"

k delete pod etcd-0 etcd-1 etcd-2 >/dev/null
await "the members return" 120 'has_members 3'
assert_no_lost_keys
[ "$(member_ids)" = "$original" ] || fail "the member IDs changed from $original to $(member_ids)"
pass "the same members return with all keys after all Pods are deleted"

replace_pods() {
  k rollout restart statefulset/etcd >/dev/null
  await_update
}
observe_restarts replace_pods
baseline=$gap
pass "kubectl rollout restart keeps the quorum, with at most $baseline ms between writes"

restart_in_place() {
  edit 20000
  await_edit 20000
}
before=$(containers)
observe_restarts restart_in_place
[ "$(containers)" = "$before" ] || fail "the edit replaced a container: $(containers)"
# Either run can include an election, which takes up to twice etcd's election timeout of 1 s.
[ "$gap" -le $((baseline + 2000)) ] || fail "the edit stopped writes for $gap ms, and kubectl rollout restart for only $baseline ms"
pass "an edit restarts one member at a time, with at most $gap ms between writes"

edit_during_update() {
  k rollout restart statefulset/etcd >/dev/null
  await "etcd-2 is terminating" 30 '[ -n "$(k get pod etcd-2 -o jsonpath={.metadata.deletionTimestamp})" ]'
  edit 30000
  await_update
  await_edit 30000
}
observe_restarts edit_during_update
pass "an edit during a rolling update keeps the quorum, with at most $gap ms between writes"

# The volume stays, but is empty when the next Pod starts.
rm -rf /run/volumes/1/svc/etcd/data/etcd
k delete pod etcd-1 >/dev/null
await "etcd-1 joins again" 120 'has_members 3'
assert_no_lost_keys
[ "$(comm -12 <(member_ids) <(echo "$original") | wc -l)" = 2 ] || fail "etcd-1 did not get a new member ID"
pass "a Pod that lost its data joins as a new member and receives all $(wc -l <"$work/acknowledged") keys"

k scale statefulset etcd --replicas=4 >/dev/null
await "the cluster has four members" 120 'has_members 4'
assert_no_lost_keys
pass "a Pod joins with the volume of a removed member"

run_readme() { # HEADING
  local commands
  commands=$(sed -n "/^## $1\$/,/^## /s/^ *kubectl /timeout 200 \"\$KUBECTL\" /p" "$example/README.md")
  [ -n "$commands" ] || fail "the README has no commands under \"$1\""
  bash -exc "$commands" >"$work/readme" 2>&1 || fail "a command under \"$1\" failed: $(cat "$work/readme")"
}
# The cordon keeps the evicted member down, so a write succeeds only if the other two members are a quorum.
assert_survives_eviction() {
  await "the cluster has three members" 60 'has_members 3'
  k drain --selector=kubernetes.io/hostname --pod-selector=statefulset.kubernetes.io/pod-name=etcd-2 --timeout=120s >/dev/null
  await_write
  k uncordon --selector=kubernetes.io/hostname >/dev/null
  await "the evicted member returns" 120 'has_members 3'
  assert_no_lost_keys
}
scale_to_five() {
  k scale statefulset etcd --replicas=5 >/dev/null
  await "the cluster has five members" 120 'has_members 5'
}

scale_to_five
run_readme "Stop and start the cluster"
assert_survives_eviction
pass "the README stops five members and starts three, which survive an eviction"

scale_to_five
# hooks/pre-stop races with the shutdown of the other members. Without endpoints, the hook always loses.
k patch service etcd-client -p '{"spec": {"selector": {"matches": "nothing"}}}' >/dev/null
await "the Service has no endpoints" 30 '! member_ids'
k scale statefulset etcd --replicas=0 >/dev/null
await "the cluster has stopped" 120 '[ -z "$(k get pods -o name)" ]'
k patch service etcd-client -p '{"spec": {"selector": {"matches": null}}}' >/dev/null
k scale statefulset etcd --replicas=3 >/dev/null
await "three Pods list five members" 120 '[ "$(member_ids | wc -l)" = 5 ]'
run_readme "Remove absent members"
assert_survives_eviction
pass "the README removes the absent members after a scale from 5 to 0 to 3"
