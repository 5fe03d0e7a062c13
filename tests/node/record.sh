#!/usr/bin/env bash
# Runs the README's example on a real node, and draws the terminal session. Called by `make recording`.
#
#   tests/node/record.sh OUT.svg
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/example.sh"
out=$(realpath "$1")

show() { # COMMAND
  echo "\$ ${1%%  *}"
  eval "$1" 2>&1
}
prepare_node
enter_directory "$NODE_WORK/recording" README.md
for command in "${commands[@]:0:2}"; do eval "$command"; done
start_load default
await_success "a request succeeds" grep ^ok requests
{
  ! show "${commands[2]}" || fail "the upgrade succeeded"
  show "${commands[3]}"
  show "${commands[4]}"
  eval "${commands[5]}" >&2
  await "the Pod with the typo is deleted" 60 '[ "$(containers | wc -l)" = 4 ]'
  show "kubectl get pods --sort-by=.metadata.creationTimestamp"
  count_requests
} | tee session
! grep ^failed requests || fail "requests failed"
python3 "$root/tests/node/readme/draw.py" <session >"$out"
