#!/usr/bin/env bash
# Tests the demo end to end on a real node: startup of three replicas, external access to /services, a configuration
# edit, scaling, a rolling update, a drain and an API server outage. Called by tests/node/run.sh.
#
# If DEMO_RESTRICTED is set, the demo runs under the restricted Pod Security Standard.
# If NODE_PROOF is set, the script writes docs/sample-services-response.md to that path.
#
# Node requirements: kubesup demo next-demo
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP:?}"
# shellcheck disable=SC2034 # A condition of `await` uses it.
node=192.168.199.1

ready() { [ "$(k get statefulset demo -o 'jsonpath={.status.readyReplicas}/{.status.replicas}')" = "$1/$1" ]; }
restarts() { containers -l app.kubernetes.io/name=demo | sort; }
addresses() { each_pod '{.status.podIP}' -l app.kubernetes.io/name=demo; }
get() { curl -sS --fail --max-time 5 "$1"; }
pod_at() { each_pod '{.metadata.name}' --field-selector="status.podIP=$1"; } # ADDRESS
members() { forwarded_get "$(pod_at "$1")" census | grep -o '"alive":true' | wc -l; } # ADDRESS
each() { # CONDITION, which must be true for each Pod's $address
  local address all
  all=$(addresses) && [ -n "$all" ] || return 1
  # shellcheck disable=SC2034 # The condition uses it.
  for address in $all; do eval "$1" || return 1; done
}

# Prints the StatefulSet. If DEMO_RESTRICTED is set, applies the `restricted` component. The component patches a container
# named main, so the container is temporarily renamed.
workload() {
  if [ -z "${DEMO_RESTRICTED:-}" ]; then cat "$root/examples/demo/stateful-set.yaml"; return; fi
  local inner=$NODE_WORK/inner outer=$NODE_WORK/outer
  mkdir -p "$inner" "$outer"
  cp "$root/examples/demo/stateful-set.yaml" "$inner"
  cat >"$inner/kustomization.yaml" <<'INNER'
resources: [stateful-set.yaml]
patches:
  - target: {kind: StatefulSet}
    patch: |-
      - {op: replace, path: /spec/template/spec/containers/0/name, value: main}
INNER
  cat >"$outer/kustomization.yaml" <<OUTER
resources: [../inner]
components: [$(realpath --relative-to="$(realpath "$outer")" "$(realpath "$root")/manifests/components/restricted")]
patches:
  - target: {kind: StatefulSet}
    patch: |-
      - {op: replace, path: /spec/template/spec/containers/0/name, value: demo}
OUTER
  k kustomize "$outer"
}
if [ -n "${DEMO_RESTRICTED:-}" ]; then k label namespace default pod-security.kubernetes.io/enforce=restricted >/dev/null; fi

k apply -f "$root/examples/demo/rbac.yaml" -f "$root/examples/demo/config-map.yaml" -f "$root/examples/demo/services.yaml" \
  -f "$root/examples/demo/rollout-state.yaml" >/dev/null
for policy in OrderedReady Parallel; do
  k delete statefulset demo --ignore-not-found --wait >/dev/null
  await "the previous Pods are deleted" 60 'remaining=$(k get pods -l app.kubernetes.io/name=demo -o name) && [ -z "$remaining" ]'
  # The first pass rolls out edits, as the example does. The later checks measure how fast each Pod applies an edit.
  rollout=$([ $policy = OrderedReady ] && echo canary || echo parallel)
  k apply -f "$root/examples/demo/config-map.yaml" >/dev/null
  workload | sed "s/podManagementPolicy: .*/podManagementPolicy: $policy/; s|\(kubesup.dev/rollout:\) canary|\1 $rollout|" | k apply -f - >/dev/null
  await "three replicas are ready ($policy)" 90 'ready 3'
  await "each replica lists three members ($policy)" 20 'each "[ \$(members \$address) -ge 3 ]"'
  pass "three replicas become ready without a peer flag ($policy)"
  [ "$rollout" = canary ] || continue
  k get configmap demo-config -o yaml | sed 's/Hello from a ConfigMap/Rolled out/' | k replace -f - >/dev/null
  "$NODE_KUBESUP" rollout status statefulset/demo --wait --timeout 2m >"$NODE_WORK/rollout.log" 2>&1 || fail "the rollout: $(cat "$NODE_WORK/rollout.log")"
  each 'get http://$address:8080/ | grep -q "Rolled out"' || fail "the rollout is complete, but a replica does not serve the edit"
  pass "an edit rolls out to all three replicas"
done
[ "$(restarts | awk '{ print $2 }' | sort -u)" = 0 ] || fail "a container was restarted: $(restarts)"
pass "no container was restarted during startup"

await "/services responds on the NodePort" 20 'get http://$node:30631/services >"$NODE_WORK/nodeport.json"'
grep -q '"service_group":"demo.default"' "$NODE_WORK/nodeport.json" || fail "unexpected /services response on the NodePort: $(cat "$NODE_WORK/nodeport.json")"
for path in census v1/status v1/history; do
  [ "$(curl -sS --max-time 5 -o /dev/null -w '%{http_code}' "http://$node:30631/$path")" = 403 ] || fail "the NodePort serves /$path"
done
for path in metrics 'readyz?verbose'; do
  get "http://$node:30631/$path" >"$NODE_WORK/public" || fail "the NodePort does not serve /$path"
  ! grep demo-config "$NODE_WORK/public" || fail "/$path names a ConfigMap on the NodePort"
done
pass "curl on the NodePort shows /services, and no name of a ConfigMap"
k port-forward pod/demo-0 19631:9631 >"$NODE_WORK/forward.log" 2>&1 &
forward=$!
await "/services responds through port-forward" 20 'get http://127.0.0.1:19631/services >"$NODE_WORK/forward.json"'
kill $forward
wait $forward 2>/dev/null || true
grep -q '"service_group":"demo.default"' "$NODE_WORK/forward.json" || fail "unexpected /services response through port-forward"
pass "kubectl port-forward and curl show /services"
# Query the whole group from outside the cluster, and a single member from inside its container.
group() { "$NODE_KUBESUP" status -l app.kubernetes.io/name=demo >"$NODE_WORK/group" 2>&1; }
await "kubesup status shows the group ready" 20 'group && [ "$(grep -c "^demo-[0-2]  *yes " "$NODE_WORK/group")" = 3 ]'
k exec demo-0 -- /bin/kubesup status >"$NODE_WORK/exec.log" || fail "kubesup status in the container: $(cat "$NODE_WORK/exec.log")"
k exec demo-0 -- /bin/kubesup restart >"$NODE_WORK/exec.log" || fail "kubesup restart in the container: $(cat "$NODE_WORK/exec.log")"
await "the group is ready again" 60 'ready 3 && group'
pass "kubesup status queries the group through port-forward, and kubesup restart restarts the program in place"
if [ -n "${NODE_PROOF:-}" ]; then
  {
    echo '# Sample `/services` response'
    echo
    echo "\`make test-node\` recorded this output on Kubernetes $(k version -o json | sed -n 's/.*"gitVersion": "\(.*\)".*/\1/p' | tail -1), with the StatefulSet in \`examples/demo\`."
    echo 'The response is indented here.'
    printf '\n```console\n$ kubectl get pods\n%s\n' "$(k get pods)"
    printf '$ kubectl port-forward pod/demo-0 9631 & curl http://localhost:9631/services\n%s\n```\n' \
      "$(python3 -m json.tool --indent 2 "$NODE_WORK/forward.json")"
  } >"$NODE_PROOF"
fi

# Run kubectl edit with a script as the editor, then poll each replica at its Pod IP.
before=$(restarts)
printf '#!/bin/sh\nsed -i "s/Hello from a ConfigMap/Edited on the node/" "$1"\ndate +%%s%%N >"%s/edited"\n' "$NODE_WORK" >"$NODE_WORK/editor"
chmod +x "$NODE_WORK/editor"
KUBE_EDITOR=$NODE_WORK/editor k edit configmap demo-config >/dev/null
await "all replicas serve the edit" 5 'each "get http://\$address:8080/ | grep -q \"Edited on the node\""'
elapsed_ms=$((($(date +%s%N) - $(cat "$NODE_WORK/edited")) / 1000000))
[ $elapsed_ms -lt 1000 ] || fail "the edit took $elapsed_ms ms to reach all replicas"
[ "$(restarts)" = "$before" ] || fail "the edit restarted a container: $(restarts)"
pass "kubectl edit configmap reconfigures all three replicas in $elapsed_ms ms without a restart"

for count in 5 1 3; do
  k scale statefulset demo --replicas=$count >/dev/null
  await "$count replicas are ready" 120 "ready $count"
  await "each replica lists $count members" 20 "each '[ \$(members \$address) -eq $((count)) ]'"
  pass "scaled to $count"
done

requests=$("$here/rollout.sh") || fail "the rolling update test"
pass "all $requests requests succeeded during a rolling update"

k logs demo-0 -f >"$NODE_WORK/demo-0.log" 2>&1 &
k delete pod demo-0 --wait >/dev/null
await "the drain is in the log" 10 'grep -qi drain "$NODE_WORK/demo-0.log"'
grep -q "the demo has stopped" "$NODE_WORK/demo-0.log" || fail "post-stop did not run: $(cat "$NODE_WORK/demo-0.log")"
await "demo-0 is ready again" 60 'ready 3'
pass "kubectl delete pod drains the Pod and stops the program gracefully"

peak=0
# shellcheck disable=SC2044 # These cgroup paths contain no whitespace.
for file in $(find /sys/fs/cgroup/memory/"$NODE_CGROUP" /sys/fs/cgroup/"$NODE_CGROUP" -path '*pod*' \( -name memory.max_usage_in_bytes -o -name memory.peak \) 2>/dev/null); do
  [ "$(cat "$file")" -le "$peak" ] || peak=$(cat "$file")
done
[ "$peak" -gt 0 ] || fail "cannot find the memory usage of any Pod"
[ "$peak" -lt $((100 * 1024 * 1024)) ] || fail "a Pod used $peak bytes of memory"
[ "$(restarts | awk '{ print $2 }' | sort -u)" = 0 ] || fail "a container was restarted: $(restarts)"
pass "peak Pod memory was $((peak / 1024 / 1024)) MiB, and the limit is 100 MiB"

elapsed_ms=$("$here/outage.sh") || fail "the outage test"
pass "a container killed during an API server outage is ready after $elapsed_ms ms, with the cached state"
