#!/usr/bin/env bash
# Breaks one of three Pods with a wrong password, and then stops the API server for five seconds. The other two Pods must
# keep holding the Secret back, and must answer every request, like the old Pods of a plain Deployment whose update has
# stalled. Called by tests/node/run.sh.
#
# Node requirements: kubesup-binary orphans
# shellcheck disable=SC2329 # `await` calls the conditions.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP:?}"
interval=0.2
# The timeout must exceed the outage, including the start of the API server and the backoff of the watches.
timeout=45 window=2 outage=5
results=$NODE_WORK/held-secret
mkdir -p "$results"
# The client stops when this file is removed.
trap 'rm -f "$results/running"' EXIT

# With a wrong password, the program keeps running, but responds with 404.
program='mkdir -p /www && rm -f /www/index.html && { test $password = wrong || echo $password >/www/index.html; } && exec httpd -f -p 8080 -h /www'
supervised() {
  cat <<MANIFESTS
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app.kubernetes.io/name: web}
  ports: [{name: http, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector:
    matchLabels: {app.kubernetes.io/name: web}
  template:
    metadata:
      labels: {app.kubernetes.io/name: web}
      annotations:
        kubesup.dev/service: web
        kubesup.dev/env: secret/database
        kubesup.dev/rollout: canary
        kubesup.dev/rollout-timeout: ${timeout}s
        kubesup.dev/stability-window: ${window}s
        kubesup.dev/drain-timeout: 0s
        kubesup.dev/health-check: http://:8080/
        kubesup.dev/health-check-interval: 1s
    spec:
      serviceAccountName: web
      containers:
        - name: main
          image: orphans:node
          command: [/bin/kubesup, run, --]
          args: [sh, -c, '$program']
          readinessProbe:
            httpGet: {path: /readyz, port: 9631}
            periodSeconds: 1
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      volumes: [{name: kubesup, emptyDir: {medium: Memory}}]
MANIFESTS
}
plain() {
  cat <<MANIFESTS
apiVersion: apps/v1
kind: Deployment
metadata: {name: plain}
spec:
  replicas: 3
  selector:
    matchLabels: {app.kubernetes.io/name: plain}
  template:
    metadata:
      labels: {app.kubernetes.io/name: plain}
    spec:
      containers:
        - name: main
          image: orphans:node
          command: [/bin/sh, -c, '$program']
          envFrom: [{secretRef: {name: database}}]
          readinessProbe:
            httpGet: {path: /, port: 8080}
            periodSeconds: 1
MANIFESTS
}

set_password() { k create secret generic database --from-literal="password=$1" --dry-run=client -o yaml | k apply -f - >/dev/null; }
addresses() { each_pod '{.status.podIP}' --selector="app.kubernetes.io/name=$1"; } # NAME
ready_replicas() { k get deployment "$1" -o 'jsonpath={.status.readyReplicas}'; }  # NAME
get() { curl -fsS --max-time 5 "http://$1"; }                                      # ADDRESS:PORT/PATH
# Prints the addresses of the supervised Pods that serve this password.
serving() { # PASSWORD
  local address
  for address in $(addresses web); do
    if [ "$(get "$address:8080/" 2>/dev/null)" = "$1" ]; then echo "$address"; fi
  done
}
# Prints a Pod's readiness with the reasons, which only its loopback address gets.
report() { # ADDRESS
  local network
  for network in /run/netns/*; do
    if [[ $(nsenter --net="$network" ip -o address) == *" $1/"* ]]; then
      nsenter --net="$network" curl -sS --noproxy '*' --max-time 5 'http://127.0.0.1:9631/readyz?verbose'
    fi
  done
}
# Returns whether both Pods that hold the Secret back have this line in /readyz.
holders_report() { # TEXT
  local address
  for address in "${holders[@]}"; do [[ $(report "$address") == *"$1"* ]] || return 1; done
}
# Records one line for each request: the kind of the Pod, and the response or "failed".
client() {
  local address
  while [ -e "$results/running" ]; do
    for address in "${holders[@]}"; do echo "kubesup $(get "$address:8080/" 2>/dev/null || echo failed)"; done
    for address in "${controls[@]}"; do echo "plain $(get "$address:8080/" 2>/dev/null || echo failed)"; done
    sleep 0.2
  done >"$results/requests"
}
pass_time() { # DESCRIPTION END, which is a value of SECONDS
  await "$1" $(($2 - SECONDS + 5)) "[ \$SECONDS -gt $2 ]"
}

set_password first
supervised | "$NODE_KUBESUP" rbac -n default -f - | k apply -f - >/dev/null
supervised | k apply -f - >/dev/null
plain | k apply -f - >/dev/null
await "both Deployments are ready" 90 '[ "$(ready_replicas web) $(ready_replicas plain)" = "3 3" ]'
"$NODE_KUBESUP" rollout status deployment/web --wait --timeout 1m >/dev/null || fail "the first rollout did not finish"
mapfile -t controls < <(addresses plain)

set_password wrong
k rollout restart deployment/plain >/dev/null
# The last member in turn would stop waiting two windows after the timeout. The rest allows for the debounce period.
overdue_at=$((SECONDS + timeout + 2 * window + 5))
await "the wrong password breaks one Pod" 40 '[ "$(ready_replicas web) $(serving first | wc -l)" = "2 2" ]'
mapfile -t holders < <(serving first)
[ ${#holders[@]} = 2 ] || fail "${#holders[@]} Pods hold the Secret back, expected 2"
touch "$results/running"
client &
client_pid=$!
pass_time "the Secret has waited for rollout-timeout" $overdue_at

stop_api_server
stopped_at=$SECONDS
await "the Pods notice the outage" 10 'holders_report "[-]watches"'
pass_time "the outage is over" $((stopped_at + outage - 1))
start_api_server
await "the watches recover" 60 'holders_report "[+]watches ok"'
disconnected=$((SECONDS - stopped_at))
[ $disconnected -lt $timeout ] || fail "the Pods were disconnected for $disconnected s, which is no short outage"
pass_time "a restart would have begun" $((SECONDS + window))

rm "$results/running"
wait $client_pid
counts=$(sort "$results/requests" | uniq -c | xargs)
if grep -qv ' first$' "$results/requests"; then fail "a request failed: $counts"; fi
[ "$(grep -c '^kubesup ' "$results/requests")" -ge 40 ] || fail "too few requests were made: $counts"
pass "two Pods hold a wrong password back although they are disconnected for $disconnected s. Responses: $counts"

set_password second
await "every Pod serves the correct password" 90 '[ "$(serving second | wc -l)" = 3 ]'
logs=$(k logs --selector=app.kubernetes.io/name=web --tail=-1)
[[ $logs != *"proceeding without a slot"* ]] || fail "a Pod did not wait for its slot"
pass "the correct password reaches every Pod"
