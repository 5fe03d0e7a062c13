#!/usr/bin/env bash
# Runs the example chart with a checksum on a real node, and draws the terminal session. Called by `make recording`.
#
#   tests/node/record.sh OUT.svg
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/example.sh"
out=$(realpath "$1")

show() { # COMMAND
  echo "\$ $1"
  eval "$1" 2>&1
}
prepare_node
enter_directory "$NODE_WORK/recording" "$chart_page"
eval "${commands[0]}"
start_load default
await_success "a request succeeds" grep ^ok requests
{
  ! show "${commands[1]}" || fail "the upgrade succeeded"
  show "${commands[2]}"
  eval "${commands[3]}" >&2
  show "kubectl get pods --sort-by=.metadata.creationTimestamp"
  count_requests
} | tee session
! grep ^failed requests || fail "requests failed"
python3 "$root/tests/node/readme/draw.py" <session >"$out"
