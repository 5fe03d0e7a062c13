#!/usr/bin/env bash
# Adds kubesup to the charts in tests/node/charts by changing only their values, and edits their configuration under load.
# Each scenario has its own namespace, which enforces the restricted Pod Security Standard. Called by tests/node/run.sh.
#
#   tests/node/injection.sh [SCENARIO-PROGRAM...]
#
# Each test_ function is a scenario. By default, all scenarios run. To start a node for only one of them:
#
#   tests/node/run.sh BINARIES tests/node/injection.sh canary-httpd
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${HELM:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP:?}" "${NODE_RELEASE:?}"
. "$here/injection/release.sh"

# Prints the path, mode and digest of each file that the container's ConfigMap and Secret volumes provide.
mounted_files() {
  k exec "${pods[0]}" -- sh -c 'for file in $(for mount; do echo $mount/* $mount/*/*; done); do
      [ ! -f $file ] || echo $(stat -Lc %a $file) $(sha256sum $file)
    done' - /usr/local/etc/haproxy /etc/{httpd,pgbouncer,config}
}
assert_rules_are_unchanged() {
  local address
  for address in $(cat "$dir/pods"); do
    grep -qF '"{{ $labels.instance }} reports {{ $value | humanize }}"' <<<"$(curl -sS --max-time 10 "http://$address:8080/api/v1/rules")" ||
      fail "the rules on $address have changed"
  done
  pass "rules that contain {{ }} arrive unchanged"
}

# Adds the label to a running release, without any permissions, and finally removes the label.
test_label() {
  local original files pod manifests
  upgrade first
  start_load
  original=$(k get "$workload" -o 'jsonpath={.spec}')
  files=$(mounted_files)

  use_label
  upgrade first
  await_pods
  await_latest stable
  await_serving first
  [ -n "$files" ] && [ "$(mounted_files)" = "$files" ] || fail "the kubelet wrote $files, but kubesup wrote $(mounted_files)"
  pass "restricted Pods run kubesup, with the same files and modes as before"

  upgrade good
  sync_volumes
  await_serving good
  await_latest stable
  assert_same_containers
  assert_no_failures
  pass "a good edit replaces no Pod"
  [ "$program" != prometheus ] || assert_rules_are_unchanged

  # PgBouncer has no check command.
  if [ "$program" != pgbouncer ]; then
    upgrade typo
    sync_volumes
    await_latest rejected
    await_serving good
    [ -z "$(pods_without good)" ] || fail "the typo affected $(pods_without good)"
    assert_same_containers
    assert_no_failures
    pass "every Pod keeps the previous configuration after a typo"
    renew_certificate good "while an edit is rejected"

    for pod in "${pods[@]}"; do kill_container "$pod"; done
    k wait pods --all '--for=jsonpath={.status.containerStatuses[0].restartCount}=1' --timeout=120s >/dev/null
    recorded=$(containers)
    await_serving good
    await_latest rejected
    for pod in "${pods[@]}"; do await_success "$pod is healthy" prints ' OK ' status "$pod"; done
    assert_same_containers
    pass "restarted containers serve the previous configuration"
  fi

  upgrade unhealthy
  sync_volumes
  await_latest failed
  # A slow kubelet can report the failed probes after the rollback.
  await_success "every Pod is ready again" three_pods_are_ready
  await_success "the Service has three endpoints" service_has_three_endpoints
  await_serving good
  [ -z "$(pods_with failed | comm -13 - "$dir/pods")" ] || fail "the unhealthy edit did not reach every Pod"
  assert_same_containers
  pass "an edit that fails the health check is rolled back"
  renew_certificate good "while an edit has failed"

  values=()
  upgrade first
  await_pods
  await_serving first
  [ "$(k get "$workload" -o 'jsonpath={.spec}')" = "$original" ] || fail "the workload differs from the original: $original"
  manifests=$(each_pod '{.metadata.annotations}{.spec}') && [ -n "$manifests" ] || fail "cannot list the Pods"
  ! grep kubesup <<<"$manifests" || fail "the Pods still refer to kubesup"
  pass "removing the label and the annotations restores the original workload"
}

# Checks only the latest Helm command, because each command overwrites the warnings.
assert_no_warnings() { ! grep -i kubesup "$dir/warnings" || fail "the policy warns about correct values"; }

# Installs a release before its permissions, and waits until its Pods join the rollout.
install_before_rbac() {
  local pod
  upgrade first
  assert_no_warnings
  start_load
  for pod in "${pods[@]}"; do
    await_success "$pod reports the missing protection" prints 'the canary is off: .*(Role|Service|ConfigMap|rbac)' status "$pod"
  done
  apply_rbac
  for pod in "${pods[@]}"; do interval=2 await_success "$pod joins the rollout" has_joined "$pod"; done
  await_rollout 0
  [ -z "$(pods_without first)" ] || fail "joining the rollout interrupted $(pods_without first)"
  assert_same_containers
  pass "the status reports that the canary is off, and kubesup rbac turns it on without a restart"
}
has_joined() { status "$1" >"$dir/status" && grep '^ *rollout' "$dir/status" && ! grep 'canary is off' "$dir/status"; } # POD

# Replaces a Pod while the ConfigMap contains a failed edit.
replace_pod() { # POD
  local new
  k delete "$1" --timeout=120s >/dev/null
  await_pods
  await_serving good
  ! grep -v ' 0$' <<<"$recorded" || fail "a container restarted"
  new=$(k get pods --sort-by=.metadata.creationTimestamp -o name | tail -n 1)
  [ "$(k logs "$new" | grep -c 'main process started')" = 1 ] || fail "$new did not start its program exactly once"
  pass "a Pod that is created afterward starts with the stable files"
}

test_canary() {
  local started elapsed canary old image
  use_canary
  if [ "$program" = pgbouncer ]; then
    install_before_rbac
  else
    apply_rbac
    upgrade first
    assert_no_warnings
    start_load
    await_rollout 0
  fi

  upgrade good
  started=$(date +%s%3N)
  interval=0.2 await_success "a Pod serves the good edit" prints . pods_with good
  elapsed=$(($(date +%s%3N) - started))
  [ $elapsed -le 20000 ] || fail "the first Pod had the edit after $elapsed ms, expected at most 20 s"
  await_rollout 0
  await_serving good
  assert_same_containers
  assert_no_failures
  pass "a good edit reaches the first Pod in $elapsed ms, and replaces no Pod"
  [ "$program" != prometheus ] || assert_rules_are_unchanged

  # The bad edits also reach the volumes, which kubesup must ignore.
  upgrade typo
  sync_volumes
  await_rollout 1 'rolled back: .*(check|exit)'
  [ "$program" != pgbouncer ] || grep -q 'run kubectl logs' "$dir/rollout" ||
    fail "the failure does not refer to the program's log: $(cat "$dir/rollout")"
  await_serving good
  assert_same_containers
  assert_no_failures
  pass "a typo causes no failed request"

  upgrade unhealthy
  sync_volumes
  await_rollout 1 'rolled back: .*(health|container)'
  await_serving good
  [ "$(pods_without good | wc -l)" = 1 ] || fail "expected the edit on one Pod, but it affected: $(pods_without good)"
  canary=$(k get pods --field-selector="status.podIP=$(pods_without good)" -o name)
  # Prometheus reads web.yml for each request, so this edit takes effect before the canary has drained.
  [ "$program" = prometheus ] || assert_no_failures
  pass "an edit that fails the health check reaches one Pod"
  renew_certificate good "while an edit has failed"

  replace_pod "$canary"

  helm rollback app 1 >/dev/null
  await_rollout 0
  await_serving first
  assert_same_containers
  assert_no_failures
  pass "helm rollback replaces no Pod"

  old=$(cat "$dir/pods")
  image=$(containerd images list --quiet | grep "/$program:node$")
  containerd images tag --force "$image" "${image%:*}:next" >/dev/null
  upgrade next --set tag=next
  await_rollout 0
  await_pods
  await_serving next
  [ "$(each_pod '{.spec.containers[0].image}' | uniq)" = "$program:next" ] || fail "a Pod has the old image"
  ! grep -xF "$old" <<<"$(pods_with next)" || fail "a Pod with the old image applied the edit"
  # Only this chart has a preStop hook, without which any rolling update can lose requests.
  [ "$program" != haproxy ] || assert_no_failures
  pass "an upgrade changes the image and the configuration together"
}

# A Pod that starts with a typo is unavailable, so no other Pod can restart as the canary.
test_replacement() {
  use_canary
  apply_rbac
  upgrade first
  start_load
  await_rollout 0
  upgrade typo
  k delete pod "${pods[0]}" --wait=false >/dev/null
  await_rollout 1 'rolled back: .*exit'
  await_pods
  await_serving first
  pass "a typo is rolled back although a Pod was replaced before the canary began"
}

# The chart's checksum replaces the Pods. The same assertions hold without kubesup and with the canary.
test_plain() {
  local edit
  upgrade first
  start_load
  [ ${#values[@]} = 0 ] || await_rollout 0
  for edit in typo unhealthy; do
    upgrade $edit
    sync_volumes
    # Observe the stalled update for longer than a canary would need to apply the edit.
    ! k rollout status "$workload" --timeout=20s >"$dir/update" 2>&1 && grep -q 'timed out waiting' "$dir/update" ||
      fail "the update with the $edit edit did not stall: $(cat "$dir/update")"
    await_serving first
    [ "$(containers | grep -cxF "$recorded")" = 3 ] && [ "$(containers | wc -l)" -gt 3 ] || fail "expected the old Pods and a new Pod"
    [ -z "$(pods_without first)" ] || fail "the $edit edit affected $(pods_without first)"
    assert_no_failures
    pass "the $edit edit stalls the update, and affects no old Pod"
  done
  upgrade good
  await_pods
  await_serving good
  assert_no_failures
  pass "a good edit completes the update"
}
test_checksum() {
  use_canary
  grep -v remove-annotations "${values[1]}" >"$dir/values.yaml"
  values[1]=$dir/values.yaml
  apply_rbac
  test_plain
  grep -q checksum/config "$dir/warnings" || fail "helm upgrade did not warn about the checksum"
  await_rollout 0
}

# HAProxy closes its port when it begins to stop, and then waits for open connections.
test_liveness() {
  local address connection connections=()
  use_canary
  annotate rollout-timeout=5m
  apply_rbac
  values+=(--set livenessProbe.periodSeconds=1)
  upgrade first
  start_load
  await_rollout 0
  for address in $(cat "$dir/pods"); do
    exec {connection}<>"/dev/tcp/$address/8080"
    printf 'GET / HTTP/1.1\r\n' >&$connection
    connections+=("$connection")
  done
  upgrade good
  await_success "the canary has been down for 8 seconds" eval '[ "$(requests | grep -c failed)" -gt 32 ]'
  for connection in "${connections[@]}"; do exec {connection}>&-; done
  await_rollout 0
  await_serving good
  assert_same_containers
  assert_no_failures
  pass "a liveness probe that allows 3 seconds does not kill a canary that stops slowly"
}

# Writes examples/patched to $dir with an edit, and with the names, the port and the image that these tests use.
edit_example() { # EDIT [SED_COMMAND]
  (cd "$root" && cp -r --parents examples/patched manifests/components/older-cluster-patch "$dir")
  sed -i -E "s/\blb\b/app/; s/name: http, port: 80,/name: main, port: 8080,/; s/(image: haproxy):.*/\1:node/
    s|^( *)kubesup.dev/rollout: .*|&\n\1kubesup.dev/stability-window: 5s|
    s|(checksum/config: )[0-9a-f]+$|\1$1|; s/hello/edit-$1/; ${2:-}" "$dir"/examples/patched/{chart,kubesup/kustomization}.yaml
}
# Follows docs/how-to/patch-an-older-cluster.md. The Pods have no label, so the policy ignores them.
test_patch() {
  local example=$dir/examples/patched
  edit_example first
  PATH=${KUBECTL%/*}:$PATH "$NODE_KUBESUP" rbac -n "$namespace" -k "$example" | k apply -f - >/dev/null
  k apply -k "$example" >/dev/null
  start_load
  await_rollout 0

  edit_example good
  k apply -k "$example" >/dev/null
  await_rollout 0
  await_serving good
  edit_example typo s/maxconn/maxcon/
  k apply -k "$example" >/dev/null
  await_rollout 1 'rolled back: .*check'
  await_serving good
  assert_same_containers
  assert_no_failures
  pass "the kustomize patch rolls out a good edit in place, and stops a typo"

  replace_pod "pod/${pods[0]}"
}

# Starts a labeled Pod that runs a shell script, with the Secret at /etc/tls.
run_script() { # NAME RESTART_POLICY SCRIPT [CONTAINER_FIELD]
  k create -f - >/dev/null 2>"$dir/warnings" <<POD || fail "cannot create $1: $(cat "$dir/warnings")"
apiVersion: v1
kind: Pod
metadata:
  name: $1
  labels: {kubesup.dev/inject: "true"}
  annotations: {kubesup.dev/reconfigure: restart}
spec:
  restartPolicy: $2
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 120
  securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: main
      image: $program:node
      command: [sh, -c, '$3']
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: tls, mountPath: /etc/tls}]
      ${4:-}
  volumes: [{name: tls, secret: {secretName: tls}}]
POD
}
await_exit() { # POD PATTERN, which matches the exit status and the termination message
  await_success "$1 exits with $2" prints "$2" k get pod "$1" -o 'jsonpath={range ..terminated}{.exitCode} {.message}{"\n"}{end}'
}

# An injected kubesup does not change how a container receives signals or exits.
test_exit() {
  await_success "the default ServiceAccount exists" k get serviceaccount default
  run_script message Always 'echo "written under $(cat /proc/1/comm)" >/dev/termination-log; exit 3'
  run_script logs Always 'echo "logged under $(cat /proc/1/comm)"; exit 4' 'terminationMessagePolicy: FallbackToLogsOnError'
  await_exit message '^3 written under kubesup$'
  await_exit logs '^4 '
  await_exit logs 'logged under kubesup$'
  k delete pod message logs --wait=false >/dev/null
  pass "the exit status and the termination message are those of the program"

  run_script task Never 'old=$(cat /etc/tls/tls.crt); echo started; while [ "$(cat /etc/tls/tls.crt)" = "$old" ]; do sleep 1; done; sleep 5; exit 5'
  grep -qi 'restart *policy' "$dir/warnings" || fail "the policy did not warn about the restart policy"
  await_success "the task starts" prints '^started' k logs task
  issue_certificate
  k annotate pod task sync=now >/dev/null 2>&1
  await_exit task '^5 '
  [ "$(k logs task)" = started ] || fail "the task did not run exactly once"
  pass "a Secret change does not restart a task"

  # Like a server that finishes its requests, the script continues after the hook's signal and the kubelet's signal.
  run_script hook Always 'trap "signals=QUIT" QUIT; trap "stop=TERM" TERM; echo started; until [ "$stop" ]; do sleep 0.2; done; sleep 10;
        echo $signals $stop under $(cat /proc/1/comm) >/dev/termination-log; exit 6' \
    'lifecycle: {preStop: {exec: {command: [sh, -c, "kill -QUIT 1; sleep 1"]}}}'
  await_success "the script starts" prints '^started' k logs hook
  # The finalizer keeps the status of the deleted Pod.
  k patch pod hook -p '{"metadata": {"finalizers": ["example.com/test"]}}' >/dev/null
  k delete pod hook --wait=false >/dev/null
  await_exit hook '^6 QUIT TERM under kubesup$'
  k patch pod hook -p '{"metadata": {"finalizers": null}}' >/dev/null
  pass "a program finishes its shutdown after a preStop hook has signaled PID 1"
}

run_scenario() ( # SCENARIO-PROGRAM
  suite=$1 namespace=$1 program=${1#*-} dir=$NODE_WORK/injection/$1 workload=deployment/app values=() marked=0 client=
  [ "$program" != prometheus ] || workload=statefulset/app
  mkdir -p "$dir"
  : >"$dir/requests"
  trap '[ -z "$client" ] || kill "$client"' EXIT
  k create namespace "$namespace" >/dev/null
  k label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted >/dev/null
  # The API server loads a new policy asynchronously.
  await_success "the policy is active" prints --injected \
    "$KUBECTL" run probe --image=probe --labels=kubesup.dev/inject=true --dry-run=server -o yaml --command -- true
  issue_certificate
  "test_${1%-*}"
  "$KUBECTL" delete namespace "$namespace" --wait=false >/dev/null
)

run_concurrently() { # SCENARIO-PROGRAM...
  local scenario
  local -A jobs
  for scenario in "$@"; do
    run_scenario "$scenario" &
    jobs[$scenario]=$!
  done
  for scenario in "$@"; do wait "${jobs[$scenario]}" || failed+=" $scenario"; done
}

"$KUBECTL" apply --server-side -f "$NODE_POLICY" >/dev/null
create_chart_network
failed=
if [ $# -gt 0 ]; then
  run_concurrently "$@"
else
  # A canary's drain waits for the kubelet, which is slow while it starts and stops many Pods, as in the second group.
  run_concurrently canary-{haproxy,httpd,pgbouncer,prometheus} {patch,liveness}-haproxy
  run_concurrently label-{haproxy,httpd,pgbouncer,prometheus} {plain,checksum,exit}-haproxy replacement-pgbouncer
fi
[ -z "$failed" ] || { echo "FAILED:$failed" >&2; exit 1; }
