#!/usr/bin/env bash
# Compares one ConfigMap edit with `kubectl rollout restart` on a test node, and prints the table for
# docs/performance.md. The workload is examples/haproxy. Called by `make bench`.
#
#   benches/rollout.sh KUBESUP        KUBESUP is a static binary
set -euo pipefail
node=$(cd "$(dirname "${BASH_SOURCE[0]}")/../tests/node" && pwd)
if [ "$1" != --inside ]; then
  if ! reason=$("$node/possible.sh"); then
    echo "NOT MEASURED: the comparison with kubectl rollout restart needs a test node, but $reason"
    exit 0
  fi
  haproxy=$("$node/rootfs.sh" haproxy SIGTERM /usr/sbin/haproxy haproxy)
  nginx=$("$node/rootfs.sh" nginx SIGQUIT /usr/sbin/nginx nginx)
  NODE_KUBESUP=$(realpath "$1") NODE_IMAGES="$haproxy $nginx" exec "$node/node.sh" "$(realpath "${BASH_SOURCE[0]}")" --inside
fi
. "$node/proxies.sh"
downloads=12

edit_config_map() {
  edit second
  await_rollout || fail "the edit was not rolled out: $(cat "$work/$proxy.status")"
}
restart_deployment() {
  k rollout restart deployment/haproxy >/dev/null
  k rollout status deployment/haproxy --timeout=180s >/dev/null || fail "the Deployment's rollout did not finish"
}
measure() { # LABEL COMMAND
  local streams=() number started elapsed_ms dropped=0 stream
  rm -f "$work"/download.*
  for number in $(seq $downloads); do
    ip netns exec client curl --silent --fail --no-buffer --output "$work/download.$number" "http://$service/stream" &
    streams+=($!)
    await "download $number has started" 30 '[ -s "$work/download.$number" ]'
  done
  mark
  started=$(now_ms)
  "$2"
  elapsed_ms=$(($(now_ms) - started))
  # An old Pod keeps its connections until it exits.
  await "the old Pods are gone" 90 '[ "$(pods | wc -l)" = 3 ]'
  # A download has survived if it still receives data. Otherwise, its client exits.
  for number in $(seq $downloads); do
    stream=${streams[number - 1]}
    size=$(stat -c %s "$work/download.$number")
    await "download $number continues or ends" 30 '! kill -0 $stream || [ "$(stat -c %s "$work/download.$number")" -gt $size ]'
    kill "$stream" 2>/dev/null || dropped=$((dropped + 1))
  done
  printf '| %s | %d.%d s | %d of %d | %d of %d |\n' "$1" $((elapsed_ms / 1000)) $((elapsed_ms % 1000 / 100)) \
    "$(failures | wc -l)" "$(requests | wc -l)" $dropped $downloads
  failures | sort | uniq -c >&2
}

deploy_backend
proxy=haproxy
deploy_proxy 3
# Make the Deployment observe each new Pod for as long as kubesup observes each edited Pod.
k patch deployment haproxy -p "{\"spec\": {\"minReadySeconds\": $window}}" >/dev/null
k rollout status deployment/haproxy --timeout=60s >/dev/null
start_load http https
echo
echo "| method | duration | failed requests | dropped connections |"
echo "|---|---|---|---|"
measure "ConfigMap edit with \`rollout: canary\`" edit_config_map
measure "\`kubectl rollout restart\`" restart_deployment
stop_load
