#!/usr/bin/env bash
# Tests that Secrets stay off the node's disk, and that a program cannot read kubesup's token. Called by
# tests/node/run.sh.
#
# Node requirements: kubesup nginx stock/nginx stock/unprivileged registry helm
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"
. "$here/readme/project.sh"
. "$here/readme/daily.sh"
. "$here/secrets/disk.sh"
. "$here/secrets/token.sh"

prepare_node
serve_images "$NODE_STOCK"/*.tar
tests=()
for name in prepare_outage test_key_on_disk test_project_token test_chart_token; do
  "$name" &
  tests+=($!)
done
result=0
for test in "${tests[@]}"; do wait "$test" || result=1; done
[ $result = 0 ] || exit $result
test_outage
