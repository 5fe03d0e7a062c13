#!/usr/bin/env bash
# Adds kubesup to the charts in tests/node/charts by changing only their values, and edits their configuration under load.
# kubesup takes the place of a reload sidecar, so the charts have no checksum.
# Covers what tests/node/compare does not: the label without a canary, file modes, certificates and exits.
# Each scenario has its own namespace, which enforces the restricted Pod Security Standard. Called by tests/node/run.sh.
#
#   tests/node/injection.sh [SCENARIO-PROGRAM...]
#
# Each test_ function is a scenario. By default, all scenarios run. To start a node for only one of them:
#
#   tests/node/run.sh BINARIES tests/node/injection.sh label-httpd
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${HELM:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP:?}" "${NODE_POLICY:?set TEST_KUBERNETES to 1.34 or newest}"
. "$here/injection/release.sh"

# Prints the path, mode and digest of each file that the container's ConfigMap and Secret volumes provide.
mounted_files() {
  k exec "${pods[0]}" -- sh -c 'for file in $(for mount; do echo $mount/* $mount/*/*; done); do
      [ ! -f $file ] || echo $(stat -Lc %a $file) $(sha256sum $file)
    done' - /usr/local/etc/haproxy /etc/{httpd,pgbouncer,config}
}
assert_rules_are_unchanged() {
  local address
  # shellcheck disable=SC2013 # Each line is one word.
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
    # A container starts without the check, so its program exits once with the typo.
    k wait pods --all '--for=jsonpath={.status.containerStatuses[0].restartCount}=2' --timeout=120s >/dev/null
    recorded=$(containers)
    await_serving good
    await_latest failed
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

# With the canary, kubesup reads the ConfigMaps from the API server instead of the kubelet's volume.
test_canary() {
  local files
  upgrade good
  await_pods
  files=$(mounted_files)

  use_canary
  apply_rbac
  upgrade first
  start_load
  await_rollout 0

  upgrade good
  await_rollout 0
  await_serving good
  [ -n "$files" ] && [ "$(mounted_files)" = "$files" ] || fail "the kubelet wrote $files, but kubesup wrote $(mounted_files)"
  assert_same_containers
  assert_no_failures
  pass "a reloaded edit has the files and modes that the kubelet writes"
  [ "$program" != prometheus ] || assert_rules_are_unchanged
  renew_certificate good "with the canary"

  upgrade typo
  sync_volumes
  await_rollout 1 check
  renew_certificate good "while an edit has failed"
  assert_same_containers
}

# Starts a labeled Pod that runs a shell script.
run_script() { # NAME SCRIPT [CONTAINER_FIELD]
  k create -f - >/dev/null 2>"$dir/warnings" <<POD || fail "cannot create $1: $(cat "$dir/warnings")"
apiVersion: v1
kind: Pod
metadata:
  name: $1
  labels: {kubesup.dev/inject: "true"}
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 120
  securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: main
      image: $program:node
      command: [sh, -c, '$2']
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      ${3:-}
POD
}
await_exit() { # POD PATTERN, which matches the exit status and the termination message
  await_success "$1 exits with $2" prints "$2" k get pod "$1" -o 'jsonpath={range ..terminated}{.exitCode} {.message}{"\n"}{end}'
}

# An injected kubesup does not change how a container receives signals or exits.
test_exit() {
  await_success "the default ServiceAccount exists" k get serviceaccount default
  run_script message 'echo "written under $(cat /proc/1/comm)" >/dev/termination-log; exit 3'
  run_script logs 'echo "logged under $(cat /proc/1/comm)"; exit 4' 'terminationMessagePolicy: FallbackToLogsOnError'
  await_exit message '^3 written under kubesup$'
  await_exit logs '^4 '
  await_exit logs 'logged under kubesup$'
  k delete pod message logs --wait=false >/dev/null
  pass "the exit status and the termination message are those of the program"

  # Like a server that finishes its requests, the script continues after the hook's signal and the kubelet's signal.
  run_script hook 'trap "signals=QUIT" QUIT; trap "stop=TERM" TERM; echo started; until [ "$stop" ]; do sleep 0.2; done; sleep 10;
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
  "$here/readme/guide.sh" &
  guide=$!
  run_concurrently label-{haproxy,httpd,pgbouncer,prometheus} canary-{haproxy,prometheus} exit-haproxy
  wait $guide || failed+=" guide"
fi
[ -z "$failed" ] || { echo "FAILED:$failed" >&2; exit 1; }
