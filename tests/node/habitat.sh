#!/usr/bin/env bash
# Runs two installed Habitat packages, a proxy with a bind and a database with a leader. Deploys them with the steps
# of docs/how-to/migrate-from-habitat.md. Called by tests/node/run.sh.
#
# Node requirements: kubesup habitat/proxy habitat/database
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
interval=0.3

deploy() { # PACKAGE [THE_ONLY_WARNING]
  local manifest=$work/$1.yaml report
  suite=$1 namespace=habitat-$1
  sed "s/KUBESUP_TAG/$NODE_KUBESUP_TAG/" "$here/habitat/$1.yaml" >"$manifest"
  report=$("$NODE_KUBESUP" check -f "$manifest" --quiet --package "$here/habitat/$1") || fail "the check failed: $report"
  if [ $# = 2 ]; then
    [[ $report == *"$2"*"0 errors, 1 warning" ]] || fail "expected one warning with \"$2\": $report"
  else
    [ -z "$report" ] || fail "the check warned: $report"
  fi
  k create namespace "$namespace" >/dev/null
  "$NODE_KUBESUP" rbac -f "$manifest" -n "$namespace" | k apply -f - >/dev/null
  k apply -f "$manifest" >/dev/null
}
await_ready() { k rollout status "$1" --timeout=120s >/dev/null || fail "$1 is not ready"; } # WORKLOAD
addresses() { each_pod '{.status.podIP}' --selector="app=$suite"; }
service_address() { k get service "$1" -o 'jsonpath={.spec.clusterIP}'; } # SERVICE

assert_clean_run() { # WORKLOAD PROGRAM
  local users warnings
  users=$(k exec "$1" -c "$suite" -- ps -o user,comm | awk -v program="$2" '$2 == program { print $1 }' | sort -u)
  [ "$users" = hab ] || fail "$2 runs as \"$users\", expected hab"
  [ "$(containers | cut -d' ' -f2 | sort -u)" = 0 ] || fail "a container restarted"
  [ -n "$(k get events --field-selector=reportingComponent=kubesup.dev/kubesup -o name)" ] || fail "kubesup recorded no Event"
  warnings=$(k get events --field-selector=reportingComponent=kubesup.dev/kubesup,type=Warning --ignore-not-found)
  [ -z "$warnings" ] || fail "unexpected Events: $warnings"
  pass "the $suite runs as hab, without a container restart or a Warning Event"
}

# Succeeds if every proxy Pod has the edition and uses exactly these backends.
proxies_serve() { # EDITION BACKEND...
  local all address responses
  all=$(addresses | grep .) || return
  for address in $all; do
    responses=$(curl -s --max-time 2 -w '%header{x-edition}\n' "http://$address:8080/?[1-4]" | sort -u)
    [ "$responses" = "$(printf '%s\n' "$@" | sort)" ] || return
  done
}

test_proxy() {
  # Like many Habitat packages, this one restarts for each change of its bind.
  deploy proxy "append :address"
  await_ready deployment/proxy
  await "the proxies use the backend" 30 'proxies_serve first web-0'
  k scale statefulset/web --replicas=2 >/dev/null
  await "the proxies add a backend" 90 'proxies_serve first web-0 web-1'
  k scale statefulset/web --replicas=1 >/dev/null
  await "the proxies remove a backend" 90 'proxies_serve first web-0'
  pass "requests through the proxy follow the backends"

  k patch configmap proxy --patch '{"data": {"edition": "second"}}' >/dev/null
  "$NODE_KUBESUP" rollout status deployment/proxy -n "$namespace" --wait --timeout 2m >/dev/null || fail "the edit failed"
  proxies_serve second web-0 || fail "a proxy does not serve the edit"
  pass "an edit reaches every proxy"
  assert_clean_run deployment/proxy haproxy
}

# Sends inline commands to Redis, and prints the responses on one line.
send() { # ADDRESS COMMAND...
  printf '%s\r\n' "${@:2}" QUIT | timeout 2 bash -c 'exec 3<>"/dev/tcp/$0/6379" && cat >&3 && cat <&3' "$1" |
    tr -d '\r' | paste -sd ' '
}
write_key() { [ "$(send "$1" 'AUTH sesame' "SET $2 1")" = '+OK +OK +OK' ]; } # ADDRESS KEY
has_key() { [ "$(send "$1" 'AUTH sesame' "EXISTS $2")" = '+OK :1 +OK' ]; } # ADDRESS KEY
# Prints the number of members for which the function succeeds.
count_members() { # FUNCTION KEY
  local address
  for address in $(addresses); do
    if "$1" "$address" "$2"; then echo; fi
  done | wc -l
}

test_database() {
  local leader previous follower followers
  deploy database
  await_ready statefulset/database
  leader=$(service_address database-leader)
  await "the leader accepts a write" 30 'write_key "$leader" before'
  await "all members have the write" 30 '[ "$(count_members has_key before)" = 3 ]'
  [[ $(send "$leader" 'GET before') == -NOAUTH* ]] || fail "the database does not require the password"
  pass "the database requires its password, and replicates a write"

  previous=$(each_pod '{.status.podIP}' --selector=kubesup.dev/role=leader)
  followers=$(addresses | grep -vxF "$previous")
  has_successor() {
    for follower in $followers; do write_key "$follower" probe && return; done
  }
  k delete pods --selector=kubesup.dev/role=leader --wait=false -o name | grep -q . || fail "cannot delete the leader's Pod"
  await "a follower is promoted" 60 has_successor
  ! write_key "$previous" probe 2>/dev/null || fail "the previous leader still accepts writes"
  await "writes resume" 60 'write_key "$leader" after'
  await "all members have the new write" 90 '[ "$(count_members has_key after)" = 3 ]'
  [ "$(count_members has_key before)" = 3 ] || fail "the failover lost a replicated write"
  [ "$(count_members write_key probe)" = 1 ] || fail "expected exactly one writable member"
  pass "writes resume after the leader's Pod is deleted, and the data survives"
  assert_clean_run statefulset/database redis-server
}

# Both tests mostly wait, so run them concurrently.
test_proxy &
proxy_test=$!
test_database
wait $proxy_test
