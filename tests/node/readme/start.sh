# shellcheck shell=bash disable=SC2154 # readme.sh and project.sh define the variables.
# Follows the pages that a new user reads first, and compares their output with the real output. Sourced by readme.sh.

tutorial=docs/tutorial.md

test_project() {
  local before typo=README.md#make-a-typo
  enter_project project
  assert_block_count README.md 12
  run_commands README.md#deploy-your-file 1
  assert_response Hello
  send_requests
  before=$(project_containers && project_pids)
  run_commands README.md#make-an-edit 1
  assert_shown README.md#make-an-edit
  assert_response Bonjour
  expect 0 "kubectl get events" RolloutStarted

  run_lines "$(commands_of "$typo" 1 | sed '$d')"
  expect 1 "$(commands_of "$typo" 1 | sed -n '$p')"
  assert_shown "$typo"
  assert_response Bonjour
  [ "$(project_containers && project_pids)" = "$before" ] || fail "an edit replaced a Pod or restarted a program"
  assert_only_successes
  pass "project: the README's nginx reloads an edit, and rejects a typo. $(count_requests)"

  expect 1 "$(commands_of README.md#undo-the-edit 1 | sed -n 1p)" 'deployment/web .* Failed'
  run_lines "$(commands_of README.md#undo-the-edit 1 | sed 1d)"
  expect 0 "kubesup rollout status deployment/web --wait"
  pass "project: the README's commands undo the typo"

  (
    forward_port "$(commands_of README.md#inspect-a-pod 1)"
    assert_services README.md#inspect-a-pod
  )
  expect 0 "kubectl delete -k web"
}

# Replaces the line that a section's diff removes with the line that it adds.
edit_as_shown() { # SECTION
  local diff text old new
  diff=$(block "$1" diff 1) text=$(<web/files/default.conf)
  old=$(sed -n 's/^-//p' <<<"$diff") new=$(sed -n 's/^+//p' <<<"$diff")
  [[ $text == *"$old"* ]] || fail "the file lacks the line that $1 changes"
  printf '%s\n' "${text/"$old"/"$new"}" >web/files/default.conf
}

edit_during_downloads() {
  local before pod section=$tutorial#edit-the-file-during-a-download
  before=$(project_containers && project_pids)
  bash -c "$(commands_of "$section" 1)" &>download &
  await "the reader's download has begun" 60 'grep Dload download'
  edit_as_shown "$section"
  expect 0 "python3 $here/readme/downloads.py $(service_address) bash -c '$(commands_of "$section" 2)'" 'closed 0 of 30'
  assert_shown "$section" 1
  run_commands "$section" 3
  assert_shown "$section" 2
  assert_response Bonjour
  [ "$(project_containers && project_pids)" = "$before" ] || fail "the edit replaced a Pod or restarted a program"
  kill -0 $! || fail "the reader's download has ended: $(cat download)"
  # Without a terminal, Ctrl-C does not reach curl.
  for pod in $(project_pods '{.metadata.name}'); do
    k exec "$pod" -- sh -c 'for pid in $(grep -lsx curl /proc/[0-9]*/comm | cut -d/ -f3); do kill "$pid"; done'
  done
  pass "tutorial: an edit of the file keeps every Pod, and closes none of 30 downloads"
}

# Follows the troubleshooting guide, while the ConfigMap has the tutorial's typo.
explain_typo() {
  local revision section=docs/how-to/troubleshoot.md#why-did-my-edit-fail
  expect 1 "$(commands_of "$section" 1)"
  assert_shown "$section" 1
  revision=$(sed -n 's/^See the edit: .* --revision //p' output)
  expect 0 "$(commands_of "$section" 2 | sed -E "s/[0-9a-f]{12}/$revision/")"
  assert_shown "$section" 2
  pass "tutorial: the troubleshooting guide's commands show the cause and the changed line"
}

test_tutorial() {
  local before section
  enter_project tutorial
  assert_block_count $tutorial 19
  block "$tutorial" nginx 1 >default.conf
  run_commands "$tutorial#deploy-nginx" 1 2
  assert_shown "$tutorial#deploy-nginx"
  send_requests
  edit_during_downloads

  section=$tutorial#make-a-typo
  edit_as_shown "$section"
  expect 1 "$(commands_of "$section" 1)"
  assert_shown "$section"
  explain_typo
  before=$(project_containers)
  run_commands "$tutorial#lose-a-pod" 1
  await_response Bonjour
  [ "$(project_containers)" != "$before" ] || fail "no Pod was replaced"
  expect 1 "$(commands_of "$tutorial#lose-a-pod" 2)"
  assert_shown "$tutorial#lose-a-pod"
  assert_only_successes
  pass "tutorial: a new Pod starts although the ConfigMap has a typo. $(count_requests)"

  section=$tutorial#make-an-edit-that-returns-errors
  before=$(project_containers && project_pids)
  edit_as_shown "$section"
  expect 1 "$(commands_of "$section" 1)"
  assert_shown "$section"
  await_response Bonjour
  edit_as_shown "$tutorial#revert-the-edit"
  run_commands "$tutorial#revert-the-edit" 1
  [ "$(project_containers && project_pids)" = "$before" ] || fail "the rollback replaced a Pod or restarted a program"
  run_commands "$tutorial#read-the-history" 1
  assert_shown "$tutorial#read-the-history"
  pass "tutorial: an edit that returns errors is rolled back. $(count_requests)"
  run_commands "$tutorial#clean-up" 1
}

# Runs the experiment with which a reader chooses a reload.
test_experiment() {
  local section=docs/how-to/check-and-reload.md#try-the-program-first steps
  enter_project experiment
  assert_block_count "${section%#*}" 6
  run_commands "$section" 1
  await "nginx has started" 60 'k logs trial | grep "start worker process "'
  mapfile -t steps < <(commands_of "$section" 2 && commands_of "$section" 3)
  run_lines "$(printf '%s\n' "${steps[@]:0:2}")"
  await "nginx has reloaded" 60 '[ "$(k logs trial | grep -c "start worker processes")" = 2 ]'
  expect 0 "${steps[2]}"
  assert_shown "$section" 1

  expect 0 "${steps[3]}"
  expect 1 "${steps[4]}" 'unknown directive'
  expect 0 "${steps[5]}"
  await "nginx has refused the file" 60 'k logs trial | grep emerg'
  expect 0 "${steps[6]}"
  assert_shown "$section" 2
  [ "$(grep -c 'start worker processes' output)" = 2 ] || fail "nginx started workers for the invalid file"
  run_commands "$section" 4
  pass "experiment: only a valid file gives nginx new workers"
}
