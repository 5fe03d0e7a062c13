#!/usr/bin/env bash
# Kills a container while the API server is down. The container must become ready with the cached state, and must receive
# an edit after the API server recovers. Prints the time until it was ready, in milliseconds.
# Called by tests/node/demo.sh while the demo is running.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}"
interval=0.05
# The API server can be down, so kubectl cannot provide the logs.
diagnose() {
  report
  tail -n 25 "$NODE_WORK"/logs/pods/default_demo-0_*/demo/*.log
}
pod_field() { k get pod demo-0 -o "jsonpath={$1}"; }
address=$(pod_field .status.podIP)
uid=$(pod_field .metadata.uid)
get() { curl -sS --max-time 5 "http://$address:$1"; }
serves() { get 8080/ | grep -qF "$1"; }
# Find the container's PID 1 in the node's PID namespace.
container=$(pod_field '.status.containerStatuses[0].containerID')
process=$(ctr --address /run/containerd/containerd.sock --namespace k8s.io tasks list | awk -v id="${container#*//}" '$1 == id { print $2 }')
[ -n "$process" ] || fail "cannot find the process of $container"
# Only the Pod's loopback address gets the reasons. The network namespace outlives the container.
exec 8<"/proc/$process/ns/net"
report() { nsenter --net=/proc/self/fd/8 curl -sS --noproxy '*' --max-time 5 'http://127.0.0.1:9631/readyz?verbose'; }

# The container must restart with the last edit before the outage.
edit() { k patch configmap demo-config --type=merge -p "{\"data\": {\"app.toml\": \"greeting = \\\"$1\\\"\\n\"}}" >/dev/null; }
edit "Before the outage"
await "the edit is served" 10 'serves "Before the outage"'
# shellcheck disable=SC2034 # A condition of `await` uses it.
cache=$NODE_WORK/kubelet/pods/$uid/volumes/kubernetes.io~empty-dir/kubesup/cache/state
await "the edit is cached" 15 'grep -q "Before the outage" "$cache"'
# kubesup rolls an edit back if the container is killed within the stability window.
await "the edit is stable" 30 '[ ! -e "${cache%/*}/handover" ]'

stop_api_server
started=$(date +%s%N)
kill -KILL "$process"
await "the container has exited" 10 '! kill -0 "$process"'
await "demo-0 is ready again" 30 '[ "$(get 9631/readyz)" = ok ]'
elapsed_ms=$((($(date +%s%N) - started) / 1000000))
await "demo-0 serves the cached configuration" 5 'serves "Before the outage"'
[[ $(report) == *"using the cached state from"* ]] || fail "/readyz does not report the cached state"

start_api_server
await "the watches of demo-0 recover" 60 'report | grep -qF "[+]watches ok"'
edit "After the outage"
await "the edit is served after the outage" 10 'serves "After the outage"'
await "the kubelet reports 1 restart and a ready container" 60 '[ "$(pod_field ".status.containerStatuses[0].restartCount}{.status.containerStatuses[0].ready")" = 1true ]'
echo "$elapsed_ms"
