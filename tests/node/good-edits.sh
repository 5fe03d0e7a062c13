#!/usr/bin/env bash
# Makes good edits of programs that pause or close their port in a reload, while every CPU is busy. kubesup must roll none
# of them back.
#
#   tests/node/run.sh BINARIES tests/node/good-edits.sh [EDITS]
#
# By default, Squid, Unbound and PHP-FPM get 30 edits each, with the default rollout settings. That takes about 15
# minutes.
#
# Node requirements: kubesup squid php-fpm unbound-with-drill registry
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"

edits=${1:-30}
interval=2

# Each function creates a project whose file app.conf has the number 1000, which the edits increment.
create_squid() {
  cat >app.conf <<CONFIG
http_port 3128
http_access allow all
visible_hostname edit-1000
cache_effective_user nobody
access_log none
cache_log /dev/null
pid_filename none
pinger_enable off
max_filedescriptors 1024
shutdown_lifetime 1 second
CONFIG
  kubesup init app --image squid:node --user 0 --port 3128 --file app.conf=/etc/squid/squid.conf --restart-if-changed none \
    --health-check http://pod-ip:3128/squid-internal-static/icons/SN.png --check 'squid -k parse -f app.conf' \
    --reconfigure signal:HUP --reconfigure-confirm 'output:Accepting HTTP Socket connections' -- /usr/sbin/squid -N -d 1 -f app.conf
}
create_php_fpm() {
  cat >app.conf <<CONFIG
[global]
daemonize = no
error_log = /dev/stderr
process_control_timeout = 5s
[www]
user = nobody
listen = 9000
pm = static
pm.max_children = 2
pm.max_requests = 1000
CONFIG
  kubesup init app --image php-fpm:node --user 0 --file app.conf=/etc/php/php-fpm.conf --restart-if-changed none \
    --health-check tcp://pod-ip:9000 --check 'php-fpm8.2 -t -y app.conf' \
    --reconfigure signal:USR2 --reconfigure-confirm 'output:ready to handle connections' -- /usr/sbin/php-fpm8.2 -y app.conf
}
create_unbound() {
  block docs/how-to/run-a-node-agent.md conf 1 | sed 's/^server:/&\n  cache-max-ttl: 1000/' >app.conf
  kubesup init app --image unbound:node --user 0 --port 53 --port 53/udp --file app.conf=/etc/unbound/unbound.conf \
    --health-check 'exec:drill localhost @127.0.0.1' --check 'unbound-checkconf app.conf' \
    --reconfigure-confirm exit-status --restart-if-changed none \
    --reconfigure 'exec:unbound-control -c app.conf reload_keep_cache' -- /usr/sbin/unbound -d -c app.conf
}

# Prints how many reloads the programs have confirmed.
reloads() { k logs --selector=app.kubernetes.io/name=app --container=main --tail=-1 | grep -c 'reconfigured the program'; }

run() { # PROGRAM
  local before edit wait="kubesup rollout status deployment/app --wait"
  standard=baseline enter_namespace "edits-$1"
  "create_${1//-/_}" >/dev/null
  expect 0 "kubectl apply -k app && $wait"
  before=$(containers)
  for ((edit = 1; edit <= edits; edit++)); do
    sed -i "s/$((999 + edit))/$((1000 + edit))/" app/files/*.conf
    k apply -k app >/dev/null
    await "all three Pods have reloaded edit $edit" 180 '[ "$(reloads)" = $((3 * edit)) ]'
  done
  expect 0 "$wait" 'successfully rolled out'
  ! k logs --selector=app.kubernetes.io/name=app --container=main --tail=-1 | grep -E 'rolling back|failed on Pod' ||
    fail "an edit was rolled back"
  [ "$(reloads)" = $((3 * edits)) ] && [ "$(containers)" = "$before" ] || fail "a Pod has reloaded again, or has restarted"
  pass "$1: $edits edits have reached every Pod without a rollback"
}

mkdir "$NODE_WORK/bin"
ln -st "$NODE_WORK/bin" "$KUBECTL" "$NODE_KUBESUP"
export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
serve_images "$NODE_SQUID" "$NODE_PHP_FPM" "$NODE_UNBOUND"
# These processes stop with the node.
for _ in $(seq "$(nproc)"); do (sha256sum /dev/zero &>/dev/null &); done
runs=()
for program in squid php-fpm unbound; do
  run $program &
  runs+=($!)
done
for pid in "${runs[@]}"; do wait "$pid"; done
