#!/usr/bin/env bash
# All that `cargo test` runs, in less time: two kinds of tests run beside the others from the beginning, and have their say at the end.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# The core and the election's model only compute: they have what the others leave of the processors, to the end.
computing=(core:: tests::model:: tests::forged::)
# These wait for a minute or half of one, take turns at the browser, or wait for seconds and would be the last to begin: among the others
# they would leave the processors idle.
waiting=(api_outage:: idle_group:: page:: openapi::whoever_asks secrecy::what_a_failed_program signals::every_signal_that unread_output::)
# The idle threads of kubectl and helm look for work before they sleep, which here is somebody else's time.
export GOMAXPROCS=1
# Tests start programs by the ten thousand, each of which would search Cargo's folders for its libraries, and load a locale.
plain='target."cfg(unix)".runner = ["env", "-u", "LD_LIBRARY_PATH", "-u", "LANG"]'
run=(cargo test --locked --no-fail-fast --config "$plain" --)

cargo test --locked --no-run
said=$(mktemp -d)
# Each in a process group of its own, by which it is ended.
set -m
nice -n 19 "${run[@]}" --test-threads=2 "${computing[@]}" </dev/null >"$said/computing" 2>&1 &
beside=($!)
KUBESUP_TEST_PATIENT=1 "${run[@]}" --test-threads=4 "${waiting[@]}" </dev/null >"$said/waiting" 2>&1 &
beside+=($!)
set +m
trap 'kill -- "${beside[@]/#/-}" 2>/dev/null || true; rm -rf "$said"' EXIT

status=0
"${run[@]}" "${computing[@]/#/--skip=}" "${waiting[@]/#/--skip=}" || status=$?
for pid in "${beside[@]}"; do
  wait "$pid" || status=$?
done
cat "$said"/*
exit "$status"
