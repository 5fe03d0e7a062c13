#!/usr/bin/env bash
# Freezes kubesup's volume to simulate a network volume with an unreachable server. kubesup must respond to probes, keep the
# program running, stop the program on SIGTERM, and apply a pending edit after the volume recovers.
#
#   tests/node/frozen-volume.sh KUBESUP     requires root and a separate mount namespace
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
kubesup=$(realpath "$1")
work=$(mktemp -d)
volume=$work/volume
pid=
cleanup() {
  fsfreeze --unfreeze "$volume" 2>/dev/null || true
  [ -z "$pid" ] || kill -KILL "$pid" 2>/dev/null || true
  [ -z "$pid" ] || wait "$pid" 2>/dev/null || true
  umount "$volume" 2>/dev/null || true
  rm -rf "$work"
}
trap cleanup EXIT
suite="frozen volume"
interval=0.02
diagnose() { tail -n 20 "$work/log"; }
mkdir "$volume"
truncate --size 32M "$work/disk"
mkfs.ext4 -q "$work/disk"
mount -o loop "$work/disk" "$volume"

package=$work/package
mkdir -p "$package/hooks" "$package/config"
printf '#!/bin/sh\nexec sleep 1000\n' >"$package/hooks/run"
printf '#!/bin/sh\nexit 0\n' >"$package/hooks/health-check"
printf '#!/bin/sh\necho "has {{cfg.text}}"\n' >"$package/hooks/reconfigure"
chmod +x "$package"/hooks/*
edit() { printf 'text = "%s"\n' "$1" >"$package/next" && mv "$package/next" "$package/default.toml"; }
edit one
"$kubesup" run --name frozen -f "$package" --root "$volume" --listen-http 127.0.0.1:0 --health-check-interval 1 >"$work/output" 2>"$work/log" &
pid=$!
await "the HTTP server starts" 10 'grep -q "serving HTTP" "$work/log"'
address=$(sed -n 's/.*serving HTTP.*address="\{0,1\}\([0-9.:]*\).*/\1/p' "$work/log" | head -1)
await "the program is running" 10 '[ "$(curl -s "$address/readyz")" = ok ]'
program=$(cat "$volume/svc/frozen/PID")

probe() { # SECONDS
  local until=$((SECONDS + $1)) latency
  while [ $SECONDS -lt $until ]; do
    latency=$(curl -sS --fail --max-time 2 -o "$work/response" -w '%{time_total}' "$address/livez") || fail "a probe failed"
    awk -v latency="$latency" 'BEGIN { exit !(latency < 0.1) }' || fail "a probe took $latency s"
    sleep 0.02
  done
}
fsfreeze --freeze "$volume"
edit two
probe 4
grep -q "still writing files to" "$work/log" || fail "the log does not report the blocked write"
kill -0 "$program" || fail "the program has exited"
fsfreeze --unfreeze "$volume"
await "the edit is applied after the volume recovers" 1 'grep -q "has two" "$work/output"'

fsfreeze --freeze "$volume"
edit three
sleep 0.5
kill -TERM "$pid"
await "the program exits after SIGTERM" 2 '! kill -0 "$program"'
fsfreeze --unfreeze "$volume"
status=0
wait "$pid" || status=$?
pid=
[ $status = 0 ] || [ $status = 143 ] || fail "kubesup exited with status $status"
pass "with a frozen volume, probes succeed, the program keeps running and stops on SIGTERM, and edits are deferred"
