#!/usr/bin/env bash
# Creates 10,000 orphans in a container, with kubesup and Debian's tini alternating as PID 1. No zombie may remain, and
# kubesup must not use more CPU time than tini. Called by tests/node/run.sh.
set -euo pipefail
: "${KUBECTL:?}" "${KUBECONFIG:?}"
k() { "$KUBECTL" "$@"; }
fail() {
  echo "FAILED: $*" >&2
  k get pods -o wide >&2 || true
  exit 1
}
# Each subshell exits immediately, so PID 1 adopts its child. time() prints the CPU time of all threads of PID 1.
script='time() { cat /proc/1/task/*/schedstat | awk "{ sum += \$1 } END { printf \"%d\", sum / 1000 }"; }
before=$(time); i=0
while [ $i -lt 10000 ]; do (sleep 0.01 &); i=$((i + 1)); done
sleep 1; after=$(time)
echo "$(grep -l "^State:.Z" /proc/[0-9]*/status | wc -l) zombies, $((after - before)) us"'
measure() { # POD INIT_COMMAND...; prints the CPU time of PID 1 in microseconds
  local pod=$1 line phase deadline=$((SECONDS + 300))
  shift
  k run "$pod" --image=orphans:node --image-pull-policy=IfNotPresent --restart=Never --command -- "$@" /bin/sh -c "$script" >/dev/null
  until phase=$(k get pod "$pod" -o 'jsonpath={.status.phase}') && [ "$phase" = Succeeded ]; do
    [ $SECONDS -lt $deadline ] && [ "$phase" != Failed ] || fail "$pod is $phase: $(k logs "$pod" --tail=15)"
    sleep 0.5
  done
  line=$(k logs "$pod" | grep -E '^[0-9]+ zombies, ')
  [ "${line%%,*}" = "0 zombies" ] || fail "$pod: $line"
  line=${line#*, }
  echo "${line% us}"
}
minimum() { printf '%s\n' "$@" | sort -n | head -n 1; }

kubesup_us=() tini_us=()
for round in 1 2 3; do
  kubesup_us+=("$(measure "kubesup-$round" /bin/kubesup run -f /none --once --listen-http none --root /root --)")
  tini_us+=("$(measure "tini-$round" /bin/tini -s --)")
done
# Compare the fastest rounds, which have the least noise.
[ "$(minimum "${kubesup_us[@]}")" -le "$(minimum "${tini_us[@]}")" ] || fail "10,000 orphans: kubesup ${kubesup_us[*]} us, tini ${tini_us[*]} us"
echo "ok 1 - PID 1 reaps 10,000 orphans in each of six containers: no zombies, kubesup ${kubesup_us[*]} us, tini ${tini_us[*]} us"
