#!/usr/bin/env bash
# Follows the guide for node agents with Unbound on three nodes, under continuous queries. The control is the same server
# in a plain DaemonSet. Called by tests/node/run.sh. The arguments select steps, and the default is all steps.
#
# The steps make edits and releases, add a second agent, power a node off, and let a node join after a failed edit.
#
# Node requirements: kubesup unbound-with-drill registry three-nodes
# shellcheck disable=SC2329 # The loop at the end calls the steps by name.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"

page=docs/how-to/run-a-node-agent.md
# The nodes that have power.
nodes=(node-1 node-2 node-3)
# The node that lost power most recently.
dead=
# The last byte of the address of app.example in the latest good edit.
version=1

diagnose() {
  k get pods -o wide
  kubesup rollout status daemonset/dns
  show_logs --selector=app.kubernetes.io/name!=control --request-timeout=5s
}
pods_of() { each_pod "$2" --selector="app.kubernetes.io/name=$1" "${@:3}"; } # NAME TEMPLATE [FLAG...]
dns_containers() { containers --selector=app.kubernetes.io/name=dns; }
# Prints the hash of the current template. Fails until the controller has observed that template.
template_hash() { # NAME
  [[ $(k get daemonset "$1" -o 'jsonpath={.metadata.generation} {.status.observedGeneration}' | xargs -n 1 | uniq | wc -l) = 1 ]] &&
    k get controllerrevisions --selector="app.kubernetes.io/name=$1" --sort-by=.revision \
      -o 'jsonpath={.items[-1].metadata.labels.controller-revision-hash}'
}
# Returns whether each working node has only one Pod, which is ready and has the current template.
is_released() { # NAME
  local node all hash
  hash=$(template_hash "$1") || return 1
  all=$(pods_of "$1" '{.spec.nodeName} {.metadata.labels.controller-revision-hash} {.status.containerStatuses[0].ready}')
  for node in "${nodes[@]}"; do [ "$(grep "^$node " <<<"$all")" = "$node $hash true" ] || return 1; done
}
await_release() { await "the working nodes have the release" 180 'is_released dns && is_released control'; }

# Returns whether the last queries of each working node got the latest good edit.
answers() { # NAME
  local node
  for node in "${nodes[@]}"; do
    [ "$(grep "^$1 $node " queries | tail -n 10 | cut -d" " -f3 | sort -u)" = "192.0.2.$version" ] || return 1
  done
}
begin_count() { first_query=$(($(wc -l <queries) + 1)); }
# Prints the working nodes' queries since `begin_count`, their failures, and the most consecutive failures on one node.
count() { # NAME
  tail -n +"$first_query" queries | awk -v name="$1" -v nodes="${nodes[*]}" '
    $1 == name && index(nodes, $2) {
      all++
      if ($3 != "failed") { run[$2] = 0; next }
      failed++
      if (++run[$2] > longest) longest = run[$2]
    }
    END { print all + 0, failed + 0, longest + 0 }'
}
# A server that closes a shared port drops the query in its socket, with or without kubesup. A retry must succeed.
assert_no_outage() { # RESULT
  local all failed longest control_all control_failed counts
  read -r all failed longest < <(count dns)
  read -r control_all control_failed _ < <(count control)
  counts="Failed queries: $failed of $all with kubesup, at most $longest in a row, and $control_failed of $control_all without"
  [ "$all" -gt 20 ] && [ "$longest" -le 1 ] || fail "a node had no DNS. $counts"
  pass "$1. $counts"
}

apply_control() {
  sed 's/^server:/& port: 54/' dns/files/unbound.conf >control/unbound.conf
  k apply -k control >/dev/null
}
begin_edit() {
  version=$((version + 1))
  sed -i "s/192\.0\.2\.[0-9]*/192.0.2.$version/" dns/files/unbound.conf
  edited_at=$EPOCHSECONDS
  expect 0 "kubectl apply -k dns"
  apply_control
}
# Prints the seconds until the last working node began to serve the edit.
edit_time() { # NAME
  awk -v name="$1" -v nodes="${nodes[*]}" -v answer="192.0.2.$version" -v since="$edited_at" '
    $1 == name && index(nodes, $2) && $3 == answer && !seen[$2]++ { last = $4 }
    END { print last - since }' queries
}
# Waits until the working nodes serve the edit, and sets `times`.
await_edit() {
  await "the working nodes serve edit $version" 400 'answers dns && answers control'
  times="in $(edit_time dns) s, and in $(edit_time control) s without kubesup"
}
is_stable() {
  kubesup rollout status daemonset/dns -o json |
    python3 -c 'import json, sys; status = json.load(sys.stdin); sys.exit(status["stable"] != status["latest"])'
}
await_stable() {
  await "the edit is stable" 120 is_stable
}

deploy() {
  assert_block_count $page 5
  block $page conf 1 >unbound.conf
  run_lines "$(commands_of $page 1 | sed 's/my-unbound:1/unbound:node/')"
  cp -r dns http-probes
  sed -i 's/enableServiceLinks: false/hostNetwork: true/' http-probes/daemonset.yaml
  block $page yaml 1 >>dns/kustomization.yaml
  mkdir control
  cp "$here/agent/control.yaml" control
  echo '{resources: [control.yaml], configMapGenerator: [{name: control, files: [unbound.conf]}]}' >control/kustomization.yaml
  apply_control
  run_commands $page 2 3
  expect 1 "kubesup check -k http-probes" host-network-probe
  expect 0 "kubectl exec daemonset/dns -- busybox ps -o user,comm" '^nobody +unbound$'
  expect 1 "kubectl exec daemonset/dns -- chroot --userspec=nobody / cat /var/run/secrets/kubernetes.io/serviceaccount/token" 'denied'
  python3 "$here/agent/queries.py" dns=53 control=54 >queries &
  # shellcheck disable=SC2064 # The trap needs the current value of $!.
  trap "kill $!" EXIT
  await "both servers respond on every node" 90 'answers dns && answers control'
  pass "the guide deploys Unbound on every node"
  expect 0 "kubectl exec daemonset/dns -- busybox wget -qO- http://127.0.0.1:9653/v1/config" '^null$'
  pass "the node's loopback address gets no values"
}

step_edit() {
  local before
  before=$(dns_containers)
  begin_count
  begin_edit
  await_edit
  run_commands $page 2 3
  [ "$(dns_containers)" = "$before" ] || fail "the edit replaced a Pod or restarted a container"
  await_release
  assert_no_outage "an edit reaches every node $times"
}

step_releases() {
  begin_count
  for _ in $(seq 10); do
    k rollout restart daemonset/dns daemonset/control >/dev/null
    await_release
    ! dns_containers | grep -v ' 0$' || fail "a new container has restarted"
  done
  assert_no_outage "ten releases surge on every node"
  # The new Pods have opened kubesup's port.
  await_success "status reaches every Pod" kubesup status daemonset/dns
}

# The new program never listens, but the old one responds to its health check.
step_broken_release() {
  local before new
  before=$(dns_containers)
  begin_count
  k patch daemonset dns --type=json --patch='[{"op": "replace", "path": "/spec/template/spec/containers/0/args", "value": [sleep, 1d]}]' >/dev/null
  expect 1 "kubesup rollout status daemonset/dns --wait --timeout 30s"
  [ "$(dns_containers | grep -Fx "$before")" = "$before" ] || fail "the release deleted a working Pod"
  new=$(pods_of dns '{.metadata.name} {.metadata.labels.controller-revision-hash}' | sed -n "s/ $(template_hash dns)$//p")
  expect 2 "kubesup status $new" 'another Pod'
  expect 2 "kubesup history $new" 'another Pod'
  k rollout undo daemonset/dns &>/dev/null
  await "only the previous Pods remain" 90 '[ "$(dns_containers)" = "$before" ]'
  run_commands $page 2 3
  assert_no_outage "a broken release stalls, and the commands do not mistake the old Pod for the new one"
}

# The second agent has no port of its own, and the same port for kubesup as the first.
step_second_project() {
  echo broken >agent.conf
  expect 0 "kubesup init agent --kind daemonset --image unbound:node --user 65534 --file agent.conf \
    --health-check 'exec:busybox grep working agent.conf' --check 'test -s agent.conf' --reconfigure 'exec:cat agent.conf' \
    --reconfigure-confirm exit-status --restart-if-changed none \
    -- sh -c 'exec tail -f \$0' agent.conf" 'replaces the image|Created'
  block $page yaml 1 | sed 's/name: dns/name: agent/; /startupProbe:/,/failureThreshold:/d' >>agent/kustomization.yaml
  expect 0 "kubesup check --strict -k agent && kubectl apply -k agent"
  await "each second agent has failed a probe" 90 \
    '[ "$(k get events -o "jsonpath={range .items[*]}{.involvedObject.name} {.message}{\"\n\"}{end}" | grep "^agent-.*/readyz failed" | cut -d" " -f1 | sort -u | wc -l)" = 3 ]'
  expect 1 "kubesup rollout status daemonset/agent --wait --timeout 10s"
  [ "$(pods_of agent '{.status.containerStatuses[0].ready}' | xargs)" = "false false false" ] || fail "a broken agent is ready"
  expect 2 "kubesup status daemonset/agent" 'another Pod'

  echo working >agent/files/agent.conf
  expect 0 "kubectl apply -k agent && kubesup rollout status daemonset/agent --wait --timeout 3m"
  expect 0 "kubectl exec daemonset/agent -- /kubesup/kubesup status"
  [ "$(pods_of agent '{.status.containerStatuses[0].restartCount}' | xargs)" = "0 0 0" ] || fail "a second agent has restarted"
  sed -i s/9653/9654/ agent/kustomization.yaml
  expect 0 "kubectl apply -k agent && kubesup rollout status daemonset/agent --wait --timeout 3m"
  await_success "status reaches each second agent on its own port" kubesup status daemonset/agent
  expect 0 "kubectl delete -k agent"
  pass "a second agent, which has no port, is ready only if it works"
}

# Makes an edit, powers the canary's node off, and sets `dead` to its name.
lose_canary() {
  begin_count
  begin_edit
  await "the canary serves the edit" 60 'dead=$(grep -m 1 "^dns .* 192\.0\.2\.$version " queries | cut -d" " -f2)'
  await "the canary has confirmed its reload" 10 'kubesup rollout status daemonset/dns | grep "pass the stability window"'
  "$here/power.sh" off "$dead"
  mapfile -t nodes < <(printf '%s\n' "${nodes[@]}" | grep -vx "$dead")
}

# The next two steps continue without the node.
step_power_loss() {
  lose_canary
  await "the status names the unavailable canary" 120 'kubesup rollout status daemonset/dns | grep "unavailable *canary"'
  run_lines "$(commands_of $page 4 | sed "s/node-3/$dead/")"
  await_edit
  await_stable
  await_release
  assert_no_outage "after a power loss and the deletion of the canary, the edit reaches the other nodes $times"
  expect 1 "kubesup rollout status daemonset/dns --wait --timeout 5s" '2 of 3 are available'
}

release_and_edit() { # STRATEGY
  k rollout restart daemonset/dns daemonset/control >/dev/null
  await_release
  await "both servers respond" 60 'answers dns && answers control'
  pods_of dns '{.metadata.deletionTimestamp}' --field-selector="spec.nodeName=$dead" | grep . >/dev/null ||
    fail "no Pod is terminating on the dead node"
  begin_count
  begin_edit
  await_edit
  [ "$(edit_time dns)" -le 90 ] || fail "the terminating Pod has delayed the edit, which arrived $times"
  await_stable
  await_release
  assert_no_outage "after a release with $1 and a dead node, an edit reaches the other nodes $times"
  expect 1 "kubesup rollout status daemonset/dns --wait --timeout 5s" '2 of 3 are available'
}

step_dead_node() {
  release_and_edit "maxSurge: 1"
  sed -i 's/maxSurge: 1, maxUnavailable: 0/maxSurge: 0, maxUnavailable: 2/' dns/kustomization.yaml control/control.yaml
  expect 0 "kubectl apply -k dns"
  apply_control
  release_and_edit "maxUnavailable: 2"
}

step_join() {
  kubectl config set-context --current --user=node >/dev/null
  run_lines "$(commands_of $page 5 | sed "s/node-3/$dead/")"
  pass "--wait succeeds after the deletion of the dead node"

  sed -i 's/^server:/& typo: yes/; s/192\.0\.2\.[0-9]*/192.0.2.99/' dns/files/unbound.conf
  expect 1 "$(commands_of $page 2 | tail -n 1)" typo
  await "the dead node has no Pod" 120 '[ -z "$(each_pod x --field-selector="spec.nodeName=$dead")" ]'
  # A new machine joins under the same name.
  rm -rf "${NODE_WORK:?}"/{,containerd/}"${dead:?}"
  "$here/power.sh" on "$dead"
  nodes+=("$dead")
  await "the new node serves the stable file" 180 'answers dns && is_released dns'
  ! grep -q 192.0.2.99 queries || fail "a node served the failed edit"
  pass "a node that joins after a failed edit gets the stable file"
}

step_unattended_power_loss() {
  sed -i 's/ typo: yes//' dns/files/unbound.conf
  lose_canary
  await_edit
  await_stable
  pass "after the canary's node has lost power, the edit reaches the other nodes $times"
}

mkdir "$NODE_WORK/bin"
ln -st "$NODE_WORK/bin" "$KUBECTL" "$NODE_KUBESUP"
export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
serve_images "$NODE_UNBOUND"
standard=privileged enter_namespace agent
deploy
[ $# -gt 0 ] || set -- edit releases broken_release second_project power_loss dead_node join unattended_power_loss
for name; do "step_$name"; done
