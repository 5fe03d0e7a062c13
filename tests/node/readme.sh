#!/usr/bin/env bash
# Runs the commands of the README, the tutorial and the guides for projects and charts, as a reader does. Called by
# tests/node/run.sh. The arguments select tests, and the default is all tests.
#
# If a page shows a command's output in a `console` block, the test compares that block with the real output.
#
#   project, example           The README, and the demo in a cluster.
#   adopt, adopted_daily       The adoption of nginx, and then a second site, a certificate and its renewal.
#   tutorial                   The tutorial. Its edit must close none of 30 downloads.
#   undo                       An undo must close none of 30 downloads, and the next apply must restore the checkout.
#   experiment                 The experiment with which a reader chooses a reload.
#   daily, file_environments   A project with an included file: an upgrade, a password, a certificate, overlays, and the
#                              removal of kubesup under load.
#   directory                  Files that are added to a live directory, and removed from it.
#   renewal                    A certificate for a program without a reload.
#   unknown_annotation, crash  A release with a misspelled annotation, and a killed program.
#   password                   A program that quotes a mounted password, which no command may print in a pipeline.
#   key, key_on_disk           A certificate's key must stay off the node's disk. A container also restarts while the
#                              API server is down.
#   project_token, chart_token A program, its hooks and its checks that try to read the token, and the chart's gate.
#   templates, stalls, secret, environments, project_guides
#                              A project with templates: edits, broken releases, a wrong password, the removal, overlays
#                              and a bind.
#   kinds, udp                 A StatefulSet, a DaemonSet, and Unbound under queries.
#   leader, leader_release, worker, stuck_worker
#                              A leader that is broken, frozen, disconnected from the API server, slow to stop, or hung
#                              by a value.
#   hang                       A frozen program, which must serve again.
#   helm_3, helm_4, gate       The guide for charts.
#
# Node requirements: kubesup demo nginx unbound stock/nginx stock/unprivileged stock/busybox stock/broken registry helm helm-4
# shellcheck disable=SC2329 # The loop at the end calls the tests by name.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"
. "$here/readme/project.sh"
. "$here/readme/start.sh"
. "$here/readme/templates.sh"
. "$here/readme/environments.sh"
. "$here/readme/udp.sh"
. "$here/readme/hang.sh"
. "$here/readme/daily.sh"
. "$here/readme/plain.sh"
. "$here/readme/defaults.sh"
. "$here/readme/disk.sh"
. "$here/readme/token.sh"
. "$here/readme/leader.sh"
. "$here/readme/guide.sh"
. "$here/readme/adopt.sh"
. "$here/readme/undo.sh"

test_example() {
  local command steps pids page=examples/demo/README.md#run-it-in-a-cluster
  enter_namespace example node
  # The demo does not claim to be restricted.
  kubectl label namespace example pod-security.kubernetes.io/enforce- >/dev/null
  mapfile -t steps < <(commands_of "$page" 2)
  expect 0 "${steps[0]}"
  expect 0 "${steps[1]}"
  forward_port "${steps[3]}"
  command=$(page_text "$page" | grep -o 'curl [^`]*')
  await "/services has the first greeting" 30 "$command | grep 'Hello from a ConfigMap'"
  pids=$($command 2>/dev/null | grep -oE '"pid":[0-9]+')
  expect 0 "${steps[2]}"
  await "/services has the new greeting" 90 "$command | grep '\"greeting\":\"Bonjour\"'"
  [ "$($command 2>/dev/null | grep -oE '"pid":[0-9]+')" = "$pids" ] || fail "the program restarted"
  assert_services "$page"
  pass "the demo serves the edit at /services, without a restart"
}

prepare_node
serve_images "$NODE_STOCK"/*.tar "$NODE_UNBOUND"
# The longest tests go first. They mostly wait near their end, and the others use that time.
[ $# -gt 0 ] || set -- undo adopt adopted_daily leader worker helm_4 gate stuck_worker helm_3 stalls templates environments \
  daily directory secret kinds udp \
  hang tutorial project_guides project leader_release password file_environments chart_token unknown_annotation \
  renewal key_on_disk project_token key crash example experiment
# shellcheck disable=SC2034 # The condition of `await` uses it.
max_running=18
tests=()
for name; do
  await "a test ends, so that $name can start" 600 '[ "$(jobs -rp | grep -cFxf <(printf "%s\n" "${tests[@]}"))" -lt $max_running ]'
  "test_$name" &
  tests+=($!)
done
result=0
for test in "${tests[@]}"; do wait "$test" || result=1; done
[ $result = 0 ] || exit $result
[[ " $* " != *" key "* ]] || restart_with_key_during_outage
