# shellcheck shell=bash disable=SC2154 # readme.sh and project.sh define the variables.
# Tests the guide for a leader and a singleton worker with its own snippets, and no other setting. Sourced by readme.sh.

election_steps=docs/how-to/elect-a-leader.md#set-up-the-election
worker_steps=docs/how-to/elect-a-leader.md#run-a-singleton-worker

lease() { k get lease "kubesup.$instance.default" -o "jsonpath=$1"; } # TEMPLATE
leader_name() { lease '{.spec.holderIdentity}' | cut -d / -f 1; }
# Returns whether all Pods name the leader, and its Service selects only that Pod.
routes_to_leader() {
  local address
  address=$(leader_address) && every_pod serves "Leader: $address" &&
    [ "$(k get endpointslices --selector=kubernetes.io/service-name=web-leader -o 'jsonpath={..addresses[*]}')" = "$address" ] &&
    serves "$(instance=web-leader service_address)" "Leader: $address"
}

# Discards the packets of each Pod's established connection to the API server. New connections work.
drop_connections() {
  local address port server
  server=$(k config view --minify -o 'jsonpath={..server}')
  for address in $(project_pods '{.status.podIP}'); do
    port=$(ss -Htn state established dst "$address" sport = ":${server##*:}" | sed -E 's/.*:([0-9]+) *$/\1/')
    [ -n "$port" ] || fail "$address has no connection to the API server"
    for port in $port; do
      iptables --wait -I INPUT -p tcp -s "$address" --sport "$port" -j DROP
      iptables --wait -I OUTPUT -p tcp -d "$address" --dport "$port" -j DROP
    done
  done
}

# Freezes the leader's process group, and waits until another Pod is the leader and a condition holds.
assert_hung_leader_is_replaced() { # CONDITION
  local hung pid since
  hung=$(leader_name)
  pid=$(main_pid "$hung")
  k exec "$hung" -- sh -c "kill -STOP -$pid"
  since=$SECONDS
  await "another Pod replaces the hung leader" 45 "leader_name | grep . | grep -vx $hung && $1"
  pass "$suite: a hung leader is replaced after $((SECONDS - since)) s"
}

add_hook() { # PAGE BLOCK HOOK
  block "$1" handlebars "$2" >"$instance/hooks/$3"
  sed -i "s|# \(- hooks/$3\)|\1|" "$instance/kustomization.yaml"
}

# Releases the current files, which no leader can run, and then replaces the leader's Pod. Sets `old` to a selector for
# the previous release.
assert_release_stalls() { # ERROR
  local holder
  holder=$(leader_name)
  old=pod-template-hash=$(k get pod "$holder" -o 'jsonpath={.metadata.labels.pod-template-hash}')
  expect 0 "kubectl apply -k $instance"
  expect 1 "kubesup rollout status deployment/$instance --wait" "with the leader's files.*$1"
  [ "$(leader_name)" = "$holder" ] || fail "the release replaced the leader"
  expect 0 "kubectl delete pod $holder"
  await "the previous release has three ready Pods" 90 "every_pod true '' $old"
  project_pods '{.metadata.name}' "$old" | grep -x "$(leader_name)" >/dev/null || fail "no Pod of the previous release leads"
}
undo_release() {
  expect 0 "kubectl rollout undo deployment/$instance && kubesup rollout status deployment/$instance --wait"
}

deploy_leader() { # PAGE
  create_template_project
  add_snippets "$1"
  add_hook "$1" 2 check
  sed -i '\|^ *kubesup.dev/check:|d' web/deployment.yaml
  run_commands "$1" 1
  grep -qF "$(leader_name)" output || fail "the last command does not name the leader: $(cat output)"
}

test_leader_release() {
  local old
  enter_project leader-release
  deploy_leader $election_steps
  send_requests
  echo '{{#if svc.me.leader}}add_haeder Role leader;{{/if}}' >>web/config/default.conf
  assert_release_stalls 'unknown directive .*add_haeder'
  undo_release
  assert_only_successes
  pass "leader-release: a typo in the leader's file stalls a release. $(count_requests)"
  expect 0 "kubectl delete -k web"
}

test_leader() {
  local term pids routing=docs/how-to/elect-a-leader.md#send-requests-to-the-leader
  enter_project leader
  deploy_leader $election_steps

  block $routing yaml 1 | add_annotations
  cp -r web one-service
  echo 'kubesup.dev/role: leader' | insert_after one-service/service.yaml '^  selector:' '    '
  expect 1 "kubesup check -k one-service" 'second Service'
  block $routing yaml 2 >>web/service.yaml
  kubectl config set-context --current --user=node >/dev/null
  run_commands $election_steps 1
  await "the second Service routes to the leader" 90 routes_to_leader
  pids=$(project_pids)
  edit_value
  assert_response Bonjour
  expect 0 "kubesup leader transfer --service web"
  await "the second Service routes to the next leader" 90 routes_to_leader
  [ "$(project_pids)" = "$pids" ] || fail "the edit or the transfer restarted a program"
  pass "leader: a second Service follows the leader, and every Pod gets an edit"

  term=$(lease '{.spec.leaseTransitions}')
  (
    instance=web-leader send_requests
    drop_connections
    # Measure until the transport has replaced its dead connection, and the watches have restarted.
    sleep 40
    assert_only_successes
  )
  [ "$(lease '{.spec.leaseTransitions}')" = "$term" ] || fail "dropped connections ended the term"
  pass "leader: dropped connections to the API server cause no gap. $(count_requests)"

  assert_hung_leader_is_replaced 'serves "$(instance=web-leader service_address)" "Leader: $(leader_address)"'
  expect 0 "kubectl delete pod $(leader_name)"
  await "the group has recovered" 90 routes_to_leader
  expect 0 "kubectl delete -k web"
}

# Prints the output of all workers in the order of time.
worker_output() {
  k logs --selector=app.kubernetes.io/name=worker --tail=-1 --timestamps | sort | sed -n 's/^[^ ]* worker //p' | xargs
}
await_output() { await "the workers have printed: $1" 90 "[ \"\$(worker_output)\" = '$1' ]"; } # OUTPUT

deploy_worker() { # PAGE
  run_commands "$1" 1
  block "$1" yaml 1 | insert_after worker/deployment.yaml '^      annotations:' '        '
  block "$1" handlebars 1 >worker/config/run.sh
  # With the value stuck-N, the worker hangs after N heartbeats.
  sed -i 's/do sleep 1;/& n=$((n + 1)); while [ {{cfg.queue}} = stuck-$n ]; do sleep 1; done;/' worker/config/run.sh
  add_hook "$1" 2 health-check
  add_hook "$1" 3 check
  run_commands "$1" 2
  await_output "started: orders"
}

test_stuck_worker() {
  local value instance=worker deploy="kubectl apply -k worker && kubesup rollout status deployment/worker --wait"
  enter_project stuck-worker restricted
  deploy_worker $worker_steps
  # A window that equals the heartbeat limit sometimes detects the first value, but cannot detect the second.
  for value in stuck-1 stuck-8; do
    echo "queue = '$value'" >worker/values.toml
    expect 1 "$deploy" health
    await "a worker has the previous value" 120 '[[ $(worker_output) == *"started: $value"*"started: orders" ]]'
    pass "stuck-worker: the value $value is rolled back: $(worker_output)"
  done
  expect 0 "kubectl delete -k worker --wait=false"
}

test_worker() {
  local old instance=worker
  enter_project worker restricted
  deploy_worker $worker_steps

  sed -i 's/image: busybox/image: broken/' worker/deployment.yaml
  assert_release_stalls 'cannot load a library'
  await_output "started: orders"
  undo_release
  sed -i 's/image: broken/image: busybox/' worker/deployment.yaml
  pass "worker: an image whose program cannot start stalls a release, and the previous release keeps working"

  echo 'queue = "mail"' >worker/values.toml
  run_commands $worker_steps 2
  await_output "started: orders stopped started: mail"
  expect 0 "kubesup leader transfer --service worker"
  await_output "started: orders stopped started: mail stopped started: mail"
  pass "worker: after an edit and a transfer, a slow worker finishes before the next one starts"

  # A leader that has not passed a check yet has more time.
  run_commands $worker_steps 2
  assert_hung_leader_is_replaced '[[ $(worker_output) == *"started: mail started: mail" ]]'
  expect 0 "kubectl delete -k worker --wait=false"
}
