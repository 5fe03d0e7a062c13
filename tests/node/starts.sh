#!/usr/bin/env bash
# Gives Unbound an address that a reload ignores, and that a new process cannot bind. The control is the same server in a
# plain Deployment. Called by tests/node/run.sh.
#
# A replaced Pod must be ready within 30 seconds, also with one replica, and after more edits and a typo.
#
# Node requirements: kubesup unbound-with-drill registry
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"

page=docs/how-to/run-a-node-agent.md
file=dns/files/unbound.conf
wait="kubesup rollout status deployment/dns --wait"
deploy="kubectl apply -k dns && $wait"
mistake='  interface: 192.0.2.53'

pods_of() { each_pod "$2" --selector="app.kubernetes.io/name=$1"; } # NAME TEMPLATE
# Returns whether the desired number of Pods is ready, and each has this last byte in its answer.
all_answer() { # NAME BYTE
  local address addresses
  addresses=$(pods_of "$1" '{.metadata.deletionTimestamp}{.status.containerStatuses[0].ready} {.status.podIP}' | sed -n 's/^true //p')
  [ "$(wc -w <<<"$addresses")" = "$replicas" ] || return 1
  for address in $addresses; do
    [ "$(python3 "$here/readme/dns.py" "$address" app.example | uniq)" = "ok 192.0.2.$2" ] || return 1
  done
}
set_answer() { sed -i "s/A 192\.0\.2\.[0-9]*/A 192.0.2.$1/" $file; } # BYTE
phase() { k get configmap kubesup.dns.default.rollout -o 'jsonpath={.metadata.annotations.kubesup\.dev/rollout-phase}'; }

apply_control() {
  cp $file control
  k apply -k control >/dev/null
}
deploy_both() {
  block $page conf 1 | sed 's|192.168.0.0/16|0.0.0.0/0|' >unbound.conf
  run_lines "$(commands_of $page 1 | sed 's/my-unbound:1/unbound:node/; s/--kind daemonset/--restart-if-changed none/')"
  sed -i "s/^  replicas: .*/  replicas: $replicas/" dns/deployment.yaml
  mkdir control
  sed -E "s/^kind: .*/kind: Deployment/; s/^  updateStrategy:/  replicas: $replicas\n  strategy:/; /hostNetwork/d; s/\"54\"/\"53\"/" \
    "$here/agent/control.yaml" >control/control.yaml
  echo '{resources: [control.yaml], configMapGenerator: [{name: control, files: [unbound.conf]}]}' >control/kustomization.yaml
  apply_control
  expect 0 "$deploy"
  await "both workloads answer" 90 'all_answer dns 1 && all_answer control 1'
}

# Deletes one Pod. Its replacement must be ready within 30 seconds, with the same answer as the other Pods.
replace_pod() { # BYTE SITUATION
  local pod began=$SECONDS
  pod=$(pods_of dns '{.metadata.deletionTimestamp}{.metadata.name}' | grep ^dns | sed -n 1p)
  k delete pod "$pod" --wait=false >/dev/null
  await "a new Pod is ready $2" 30 "all_answer dns $1"
  pass "with $replicas replicas, a new Pod is ready after $((SECONDS - began)) s $2"
}

run() { # REPLICAS
  replicas=$1
  standard=baseline enter_namespace "starts-$replicas"
  deploy_both

  sed -i "s/^server:/&\n$mistake/" $file
  set_answer 2
  expect 0 "$deploy"
  apply_control
  replace_pod 2 "with a wrong interface"
  expect 1 "$wait" 'New Pods cannot start|new Pods cannot start'
  grep -q "can't bind socket" output || fail "the command does not show Unbound's error: $(cat output)"
  await "the phase and an Event report the edit" 30 '[ "$(phase)" = Failed ] && k get events | grep RolloutCannotStart'
  all_answer control 1 || fail "the control's release has not stalled with its previous Pods"

  for byte in 3 4; do
    set_answer $byte
    expect 1 "$deploy" 'New Pods cannot start|new Pods cannot start'
    await "the Pods have the edit" 30 "all_answer dns $byte"
  done
  echo 'typo: yes' >>$file
  expect 1 "$deploy" "unknown keyword|new Pods cannot start"
  replace_pod 4 "after two more edits and a typo"

  sed -i "/^$mistake/d; /^typo/d" $file
  set_answer 5
  expect 0 "$deploy" 'successfully rolled out|new Pods cannot start'
  [ "$(phase)" = Complete ] || fail "the phase is $(phase) after the fix"
  replace_pod 5 "after the fix"
  expect 0 "$wait"
}

mkdir "$NODE_WORK/bin"
ln -st "$NODE_WORK/bin" "$KUBECTL" "$NODE_KUBESUP"
export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
serve_images "$NODE_UNBOUND"
run 3 &
first=$!
run 1 &
wait $! && wait $first
