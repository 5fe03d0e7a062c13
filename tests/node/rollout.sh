#!/usr/bin/env bash
# Performs rolling updates of the demo's image while clients continuously send requests through a Service. No request may
# fail. Prints the number of requests. Requires three running demo replicas, unless ROLLOUT_ALONE is set.
#
#   tests/node/rollout.sh [TIMES]        called by tests/node/demo.sh and by make test-node PART=rollout
#
# Clients must not connect before the Service's iptables rules exist. An early SYN leaves the node without NAT and stays in
# conntrack for two minutes. A later connection with the same source port reuses that entry and fails with "no route to
# host" after 3 s, regardless of the current rules. Like a Pod, the clients use a network namespace on the bridge.
#
# Node requirements: demo next-demo
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}"
times=${1:-1}
results=$NODE_WORK/requests
rm -rf "$results"
mkdir -p "$results"
# The clients stop when this file is removed.
trap 'rm -f "$results/running"' EXIT
# A client records the state at the moment of a failed request, and the message includes that record.
diagnose() { :; }
if [ -n "${ROLLOUT_ALONE:-}" ]; then
  for file in rbac config-map rollout-state services stateful-set; do k apply -f "$root/examples/demo/$file.yaml" >/dev/null; done
fi
await "three replicas are ready" 90 '[ "$(k get statefulset demo -o "jsonpath={.status.readyReplicas}/{.status.replicas}")" = 3/3 ]'
k create service clusterip demo-web --tcp=80:8080 --dry-run=client -o yaml | sed 's/app: demo-web/app.kubernetes.io\/name: demo/' | k apply -f - >/dev/null
web=$(k get service demo-web -o 'jsonpath={.spec.clusterIP}')

create_client_network
get() { ip netns exec client curl -sS --fail --max-time 5 -o /dev/null "http://$web/"; }
programmed() { # Succeeds if kube-proxy has created the rules for all three endpoints.
  [ "$(iptables-save -t nat | grep -c -- '--comment "default/demo-web:80-8080" .*-j DNAT')" = 3 ] && iptables-save -t nat | grep -q -- "-A KUBE-SERVICES -d $web/32 .*-j KUBE-SVC"
}
await "the Service's iptables rules exist" 20 programmed
await "the Service responds" 20 get

touch "$results/running"
client() {
  local succeeded=0 failed=0 started
  while [ -e "$results/running" ]; do
    started=$(date -u +%T.%3N)
    if get 2>"$results/last.$1"; then succeeded=$((succeeded + 1)); else
      failed=$((failed + 1))
      {
        echo "$started to $(date -u +%T.%3N): $(cat "$results/last.$1")"
        k get endpointslices -l kubernetes.io/service-name=demo-web -o 'jsonpath={range .items[*].endpoints[*]}{.targetRef.name} {.addresses[0]} {.conditions}{"\n"}{end}'
        iptables-save -t nat | grep demo-web
        conntrack -L -p tcp --orig-dst "$web" 2>/dev/null | grep -v ASSURED
        ip neighbour
      } >>"$results/failed" 2>&1
    fi
  done
  echo "$succeeded $failed" >"$results/count.$1"
}
clients=()
for number in 1 2 3; do
  client $number &
  clients+=($!)
done
for round in $(seq "$times"); do
  tag=$([ "$(k get statefulset demo -o 'jsonpath={.spec.template.spec.containers[0].image}')" = docker.io/library/kubesup-demo:next ] && echo latest || echo next)
  started=$SECONDS
  k set image statefulset/demo "demo=docker.io/library/kubesup-demo:$tag" >/dev/null
  k rollout status statefulset/demo --timeout=240s >/dev/null || fail "rollout $round did not finish"
  [ ! -e "$results/failed" ] || fail "a request failed during rollout $round: $(cat "$results/failed")"
  [ "$times" = 1 ] || echo "rollout $round of $times took $((SECONDS - started)) s"
done
rm "$results/running"
for pid in "${clients[@]}"; do wait "$pid" || echo "a client exited with status $?" >>"$results/failed"; done
[ ! -e "$results/failed" ] || fail "a request failed: $(cat "$results/failed")"
succeeded=$(cat "$results"/count.* | awk '{ sum += $1 } END { print sum }')
[ "$succeeded" -gt $((300 * times)) ] || fail "only $succeeded requests were made during the rollouts"
echo "$succeeded"
