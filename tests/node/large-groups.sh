#!/usr/bin/env bash
# Tests a DaemonSet and a Deployment as large groups on three nodes, with the admission policy. Called by
# tests/node/run.sh. It lowers the size above which a group is large, which only the binary of make test-node allows.
# That binary has the Cargo feature test-size-limit.
#
# Both workloads pass an edit, a typo, a release and a lost node, and the Deployment scales across the threshold in both
# directions. An edit must also stop while the Pods of the first tenth cannot reach the API server.
#
# Node requirements: kubesup-binary orphans three-nodes
# shellcheck disable=SC2329 # `await` calls the conditions.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"

declare -A kinds=([agent]=DaemonSet [web]=Deployment)
# The Deployment is large from five Pods, and becomes small again with two.
declare -A limits=([agent]=2 [web]=4)
groups=(agent web)
release=1
config="version 1"
# The node without power.
dead=none

diagnose() {
  local name
  k get pods -o wide
  for name in "${groups[@]}"; do
    kubesup rollout status "$(workload "$name")"
    k get configmap "kubesup.$name.default.rollout" -o yaml
  done
  show_logs --field-selector="spec.nodeName!=$dead"
}

manifests() { # NAME
  sed "s/\$name/$1/g; s/\$kind/${kinds[$1]}/; s/\$release/$release/; s/\$config/$config/" "$here/large-groups/workload.yaml"
}
apply() {
  local name
  for name in "${groups[@]}"; do manifests "$name" | k apply -f - >/dev/null; done
}
workload() { echo "${kinds[$1],,}/$1"; } # NAME
expect_wait() { # EXIT_STATUS NAME [TIMEOUT] [PATTERN]
  expect "$1" "kubesup rollout status $(workload "$2") --wait --timeout ${3:-3m}" "${@:4}"
}
is_large() { k get configmap "kubesup.$1.default.rollout" -o 'jsonpath={.metadata.annotations.kubesup\.dev/rollout-waves}' | grep -q era; } # NAME
# Prints a line for each Pod on a working node that is not terminating, with the configurations that it has loaded.
histories() { # NAME [SELECTOR]
  local address
  for address in $(each_pod '{.status.podIP} {.metadata.deletionTimestamp}' --selector="app.kubernetes.io/name=$1${2:+,$2}" \
    --field-selector="spec.nodeName!=$dead" | awk 'NF == 1'); do
    { curl --silent --fail --max-time 5 "http://$address:8080/loaded" || echo unreachable; } | paste -sd,
  done
}
runs() { # NAME COUNT CONFIG
  [ "$(histories "$1" | sed 's/.*,//' | uniq -c | xargs)" = "$2 $3" ]
}
assert_runs() { runs "$@" || fail "expected $2 Pods of $1 with \"$3\": $(histories "$1")"; } # NAME COUNT CONFIG
# Asserts that --wait succeeds only when every Pod has loaded the configuration, and that both groups are large.
assert_complete() {
  local name
  expect_wait 0 agent
  assert_runs agent 3 "$config"
  expect_wait 0 web
  assert_runs web "$replicas" "$config"
  for name in "${groups[@]}"; do is_large "$name" || fail "$name is not a large group"; done
}
scale() { # REPLICAS
  replicas=$1
  k scale deployment/web --replicas="$1" >/dev/null
}

deploy() {
  local name
  for name in "${groups[@]}"; do
    # kubesup rbac grants the reports to a Deployment only if it can exceed the real limit.
    manifests "$name" | sed '/^kind: Deployment/,/^spec:/s/^spec:/&\n  replicas: 201/' | kubesup rbac -n large -f - | k apply -f - >/dev/null
    k annotate configmap "kubesup.$name.default.rollout" "kubesup.dev/test-size-limit=${limits[$name]}" >/dev/null
  done
  apply
  scale 2
  expect_wait 0 web
  ! is_large web || fail "two Pods are a large group"
  scale 6
  assert_complete
  pass "a DaemonSet starts as a large group, and a Deployment grows into one"
}

good_edit() {
  local before
  before=$(containers)
  config="version 2"
  apply
  assert_complete
  [ "$(containers)" = "$before" ] || fail "the edit replaced a Pod or restarted a container"
  pass "an edit reaches every Pod"
}

typo() {
  local name
  config="verison 3"
  apply
  for name in "${groups[@]}"; do expect_wait 1 "$name" 3m "failed on $name-"; done
  scale 7
  await "every Pod runs the stable configuration" 90 'runs agent 3 "version 2" && runs web 7 "version 2"'
  for name in "${groups[@]}"; do
    [ "$(histories "$name" | grep -c verison)" = 1 ] || fail "expected the typo in one Pod of $name: $(histories "$name")"
  done
  config="version 3"
  apply
  scale 6
  assert_complete
  pass "a typo reaches one Pod and is rolled back, a new Pod starts without it, and its fix reaches every Pod"
}

release_with_edit() {
  local name deadline=$((SECONDS + 180))
  release=2 config="version 4"
  apply
  until [ -z "$(each_pod x --selector=release=1)" ]; do
    [ $SECONDS -lt $deadline ] || fail "the release has not replaced every Pod"
    for name in "${groups[@]}"; do histories "$name" release=1; done >>old-pods
    sleep "$interval"
  done
  grep -q "version 3" old-pods && ! grep -q "$config" old-pods || fail "expected old Pods without the release's edit: $(sort -u old-pods)"
  assert_complete
  pass "a release replaces every Pod, and only the new Pods get its edit"
}

shrink_and_grow() {
  scale 2
  await "the Deployment is a small group" 120 '! is_large web'
  config="version 5"
  apply
  expect_wait 0 web
  assert_runs web 2 "$config"
  ! is_large web || fail "two Pods are a large group"
  config="version 6"
  apply
  await "the canary has the edit" 60 'histories web | grep "$config"'
  scale 6
  assert_complete
  pass "the Deployment shrinks to a small group, and grows again during an edit"
}

# Prints the address of each Pod of the Deployment that has loaded the configuration.
loaders() {
  local address
  for address in $(each_pod '{.status.podIP}' --selector=app.kubernetes.io/name=web); do
    if curl --silent --max-time 5 "http://$address:8080/loaded" | grep "$config" >/dev/null; then echo "$address"; fi
  done
}
filter_requests() { # -I|-D ADDRESS...
  local address
  for address in "${@:2}"; do iptables "$1" INPUT -s "$address" -p tcp --dport 6443 -j DROP; done
}
# The Pods stay ready, so only their missing reports can stop the edit.
disconnected_tenth() {
  local canary tenth
  # A tenth of 21 Pods is the canary and two others.
  scale 21
  assert_complete
  config="version 7"
  apply
  await "the canary has the edit" 60 '[ -n "$(loaders)" ]'
  canary=$(loaders)
  await "a tenth of the Pods has the edit" 60 '[ "$(loaders | wc -l)" -ge 3 ]'
  mapfile -t tenth < <(loaders | grep -vxF "$canary")
  [ ${#tenth[@]} = 2 ] || fail "expected two Pods after the canary: ${tenth[*]}"
  filter_requests -I "${tenth[@]}"
  # This covers several windows, and the replacement of a disconnected planner.
  expect_wait 1 web 1m "$(each_pod '{.metadata.name}' --field-selector="status.podIP=${tenth[0]}")"
  [ "$(loaders | wc -l)" = 3 ] || fail "the edit has passed the disconnected Pods: $(histories web)"
  filter_requests -D "${tenth[@]}"
  assert_complete
  scale 6
  await "the additional Pods are gone" 120 '[ "$(each_pod x --selector=app.kubernetes.io/name=web | wc -l)" = 6 ]'
  assert_complete
  pass "an edit stops while two Pods of the first tenth cannot reach the API server, and then continues"
}

is_stable() { # NAME
  kubesup rollout status "$(workload "$1")" -o json |
    python3 -c 'import json, sys; status = json.load(sys.stdin); sys.exit(status["stable"] != status["latest"])'
}
# The edit begins before Kubernetes has noticed the loss.
lost_node() {
  local name lost
  dead=node-3
  "$here/power.sh" off $dead
  config="version 8"
  apply
  for name in "${groups[@]}"; do
    mapfile -t lost < <(each_pod '{.metadata.name}' --selector="app.kubernetes.io/name=$name" --field-selector="spec.nodeName=$dead")
    [ ${#lost[@]} -gt 0 ] || fail "$name had no Pod on $dead"
    await "the other Pods of $name have the edit" 180 'runs $name $(($([ $name = agent ] && echo 3 || echo $replicas) - ${#lost[@]})) "$config"'
    await "the edit of $name is stable" 180 'is_stable $name'
    expect_wait 1 "$name" 5s "${lost[0]}"
  done
  pass "after a power loss, an edit reaches the other nodes, and --wait names the missing Pods"

  kubectl --user=node delete node $dead >/dev/null
  expect_wait 0 agent
  assert_runs agent 2 "$config"
  expect_wait 0 web
  assert_runs web "$replicas" "$config"
  pass "--wait succeeds after the deletion of the dead node"
}

mkdir "$NODE_WORK/bin"
ln -st "$NODE_WORK/bin" "$KUBECTL" "$NODE_KUBESUP"
export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
k apply -f "$root/manifests/components/rollout/policy.yaml" >/dev/null
standard=baseline enter_namespace large
deploy
good_edit
typo
release_with_edit
shrink_and_grow
disconnected_tenth
lost_node
