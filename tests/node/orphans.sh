#!/usr/bin/env bash
# Creates 10,000 orphans in a container with kubesup as PID 1. No zombie may remain. Called by tests/node/run.sh.
#
# Node requirements: orphans
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${KUBECONFIG:?}"
# Each subshell exits immediately, so PID 1 adopts its child.
script='i=0
while [ $i -lt 10000 ]; do (sleep 0.01 &); i=$((i + 1)); done
sleep 1
# The count would also be 0 if grep could not read the states.
grep -q "^State:.[A-Z]" /proc/1/status || exit 1
echo "$(grep -l "^State:.Z" /proc/[0-9]*/status | wc -l) zombies"'
k run orphans --image=orphans:node --image-pull-policy=IfNotPresent --restart=Never --command -- \
  /bin/kubesup run -f /none --once --listen-http none --root /root -- /bin/sh -c "$script" >/dev/null
deadline=$((SECONDS + 300))
until phase=$(k get pod orphans -o 'jsonpath={.status.phase}') && [ "$phase" = Succeeded ]; do
  [ $SECONDS -lt $deadline ] && [ "$phase" != Failed ] || fail "the Pod is $phase: $(k logs orphans --tail=15)"
  sleep 0.5
done
line=$(k logs orphans | grep -E '^[0-9]+ zombies$')
[ "$line" = "0 zombies" ] || fail "10,000 orphans: $line"
pass "PID 1 reaps 10,000 orphans and leaves no zombies"
