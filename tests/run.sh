#!/usr/bin/env bash
# Runs the tests of `cargo test` and the ignored ones, except those of `make soak`. To save time, CPU-bound tests and tests that mostly
# wait run in the background, and their output is printed at the end.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# The unit tests of these crates only compute, so they run at the lowest priority.
computing='kubesup_(election|lifecycle|render|rollout|service|settings|state)-'
black_box='capabilities-'
# These black-box tests wait for up to a minute or share the browser. In the main run, they would leave the CPUs idle.
waiting=(api_outage:: idle_group:: page:: openapi::schemathesis secrecy::secret_in_program_output signals::forwards_signals_to_group unread_output::)
# Idle Go threads in kubectl and helm spin before they sleep, which takes CPU time from other tests.
export GOMAXPROCS=1
# The same defaults as in .cargo/config.toml, which only Cargo reads.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-10} GOGC=${GOGC:-400}
# The tests start thousands of programs, and each would load the locale.
unset LANG

# One line for each test executable: its path and the directory of its package, separated by a tab.
# Selecting crates with `cargo test --package` would change the features of dependencies and rebuild them.
executables=$(cargo test --locked --workspace --no-run --message-format=json-render-diagnostics |
  sed -n 's|.*"manifest_path":"\([^"]*\)/Cargo.toml".*"profile":{[^}]*"test":true}.*"executable":"\([^"]*\)".*|\2\t\1|p')

# Runs each executable that is listed on stdin with the given arguments. Fails if a test fails or the list is empty.
run() {
  local executable package status=0 count=0
  while IFS=$'\t' read -r executable package; do
    echo "Running ${executable##*/}"
    (cd "$package" && "$executable" --include-ignored --skip=soak_ "$@" </dev/null) || status=$?
    count=$((count + 1))
  done
  [ "$count" -gt 0 ] || { echo "cannot find the test executables in the output of cargo" >&2 && return 1; }
  return "$status"
}

logs=$(mktemp -d)
# Each background job gets its own process group, so that the trap can stop it.
set -m
(
  renice -n 19 -p "$BASHPID" >/dev/null
  grep -E "/deps/$computing" <<<"$executables" | run --test-threads=2
) >"$logs/computing" 2>&1 &
jobs=($!)
(grep "/deps/$black_box" <<<"$executables" | KUBESUP_TEST_PATIENT=1 run --test-threads=4 "${waiting[@]}") >"$logs/waiting" 2>&1 &
jobs+=($!)
set +m
trap 'kill -- "${jobs[@]/#/-}" 2>/dev/null || true; rm -rf "$logs"' EXIT

# Unlike a pipeline, a process substitution does not wait for a process that a failed test left behind.
status=0
grep -Ev "/deps/($computing|$black_box)" <<<"$executables" | run > >(tee "$logs/main") || status=$?
grep "/deps/$black_box" <<<"$executables" | run "${waiting[@]/#/--skip=}" > >(tee -a "$logs/main") || status=$?
for job in "${jobs[@]}"; do
  wait "$job" || status=$?
done
cat "$logs"/{computing,waiting}
# Repeat the failures, because a truncated log may show only its end.
sed -n '/^failures:$/,/^test result:/p' "$logs"/*
exit "$status"
