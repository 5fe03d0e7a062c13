# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Follows the guide for undoing an edit, with a live directory of nginx. Sourced by readme.sh.

undo_guide=docs/how-to/undo-an-edit.md

# Prints the ID of a row in the history. The first row has number 1.
revision_in_row() { kubesup rollout history deployment/web 2>/dev/null | awk -v row=$(($1 + 1)) 'NR == row { print $1 }'; }
# Prints a block of the guide as one command, with a real revision in place of the example.
undo_command() { # ANCHOR BLOCK [ROW]
  commands_of "$undo_guide#$1" "$2" | sed -E "s/[0-9a-f]{12}/$(revision_in_row "${3:-1}")/; \$!s/\$/ \&\&/" | tr '\n' ' '
}
assert_guide_shows() { # ANCHOR [NUMBER]
  sed -i "s/namespace $suite? \[y\/N\] /namespace shop? [y\/N] y/; s|Deployment $suite/|Deployment shop/|" output
  assert_shown "$undo_guide#$1" "${2:-1}"
}
assert_live_files() { # NAME...
  local pod
  for pod in $(project_pods '{.metadata.name}'); do
    [ "$(k exec "$pod" -- ls /etc/nginx/conf.d | xargs)" = "$*" ] || fail "$pod does not have exactly the files $*"
  done
}

test_undo() {
  local before flag site=web/files/conf.d/site.conf wait='kubesup rollout status deployment/web --wait'
  enter_project undo
  assert_block_count $undo_guide 11
  mkdir conf.d
  block "$tutorial" nginx 1 >conf.d/site.conf
  expect 0 "kubesup init web --image nginx --file conf.d && kubectl apply -k web && $wait"

  echo 'server { listen 8081; return 200 Admin; }' >web/files/conf.d/admin.conf
  echo '- conf.d..admin.conf=files/conf.d/admin.conf' | insert_after web/kustomization.yaml '=files\/conf.d\/site.conf' '      '
  expect 0 "kubectl apply -k web && $wait"
  sed -i s/Hello/Bonjour/ $site
  expect 0 "kubectl apply -k web && $wait"
  rm web/files/conf.d/admin.conf
  sed -i '/admin\.conf/d' web/kustomization.yaml
  expect 0 "kubectl apply -k web && $wait"
  expect 0 "kubectl rollout restart deployment/web && kubectl rollout status deployment/web && $wait"
  await_response Bonjour
  before=$(project_containers && project_pids)

  sed -i s/return/retrun/ $site
  expect 1 "kubectl apply -k web && $wait"
  expect 1 "$(undo_command find-the-workload 1)"
  assert_guide_shows find-the-workload
  expect 0 "$(undo_command see-the-edit 1)"
  assert_guide_shows see-the-edit
  expect 0 "$(undo_command see-the-edit 2 5)"
  assert_guide_shows see-the-edit 2
  expect 0 "echo y | $(undo_command undo-the-edit 1)"
  assert_guide_shows undo-the-edit
  expect 0 "kubesup status" Healthy
  pass "undo: the guide's commands find, show and undo a typo"

  expect 0 "python3 $here/readme/downloads.py $(service_address) bash -c '$(undo_command undo-the-edit 2 2)'" 'closed 0 of 30'
  grep -q 'waiting for the canary' output || fail "no canary has tried the older revision: $(cat output)"
  assert_response Hello
  assert_live_files admin.conf site.conf
  expect 1 "$(undo_command compare-a-checkout-with-the-pods 1)"
  assert_guide_shows compare-a-checkout-with-the-pods
  pass "undo: after three edits and a restart, an undo to the first edit closes none of 30 downloads"

  sed -i s/retrun/return/ $site
  for flag in '' --server-side; do
    expect 0 "kubesup rollout undo deployment/web --to-revision $(revision_in_row 2) --yes && $wait"
    assert_live_files admin.conf site.conf
    expect 0 "kubectl apply $flag -k web && $wait && kubesup diff -k web"
    assert_response Bonjour
    assert_live_files site.conf
  done
  [ "$(project_containers && project_pids)" = "$before" ] || fail "a Pod was replaced, or a program restarted"
  pass "undo: a client-side and a server-side apply restore exactly the checkout"
  expect 0 "kubectl delete -k web"
}
