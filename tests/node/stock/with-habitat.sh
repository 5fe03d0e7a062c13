#!/usr/bin/env bash
# Runs stock.sh with the arguments, concurrently with habitat.sh. Both mostly wait, so CI saves time by sharing a node.
#
# Node requirements: kubesup stock-for-tests helm habitat/proxy habitat/database
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
"$here/../stock.sh" "$@" &
status=0
"$here/../habitat.sh" || status=$?
wait $! || status=$?
exit $status
