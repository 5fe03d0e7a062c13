#!/usr/bin/env bash
# All that `cargo test` runs, in less time. The election's model only computes, and most other tests wait: it runs beside them, with
# what they leave of the processors, and has its say at the end.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
model=tests::model::
# Tests start programs by the ten thousand, each of which would search Cargo's folders for its libraries, and load a locale.
plain='target."cfg(unix)".runner = ["env", "-u", "LD_LIBRARY_PATH", "-u", "LANG"]'

cargo test --locked --no-run
said=$(mktemp)
# In a process group of its own, by which it is ended.
set -m
nice -n 19 cargo test --locked --lib -- --test-threads=1 "$model" </dev/null >"$said" 2>&1 &
beside=$!
set +m
trap 'kill -- "-$beside" 2>/dev/null || true; rm -f "$said"' EXIT

status=0
cargo test --locked --no-fail-fast --config "$plain" -- --skip "$model" || status=$?
wait "$beside" || status=$?
cat "$said"
exit "$status"
