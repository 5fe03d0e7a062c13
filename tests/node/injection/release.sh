# shellcheck shell=bash
# Installs a chart from tests/node/charts as the release "app", and observes its Pods. Sourced by tests/node/injection.sh.
# The functions act on the chart $program in $namespace, and write their files to $dir.
# shellcheck disable=SC2034,SC2154 # This file shares its variables with injection.sh and lib.sh.
interval=1
# Scenarios run concurrently, so print the report in one piece.
diagnose() {
  local pod
  {
    echo "=== $namespace at $(date +%T)"
    requests | cut -d' ' -f1,2 | sort | uniq -c
    k get pods -o wide
    k get events --field-selector=type=Warning,reason!=MissingClusterDNS --sort-by=.lastTimestamp | tail -n 12
    for pod in $(k get pods -o name); do
      echo "--- $pod"
      status "$pod"
      k logs "$pod" --tail=40
    done
  } >"$dir/failure" 2>&1
  cat "$dir/failure"
}
# Replaces the library's function, to count the requests of each test.
pass() {
  echo "ok - $namespace: $* (at $SECONDS s, $(requests | grep -c ^service) requests, $(failures | wc -l) failed)"
  mark
}
prints() { grep -E -- "$1" <<<"$("${@:2}" 2>&1)"; } # PATTERN COMMAND...

# Helm

annotate() { values+=(--set-string "podAnnotations.kubesup\\.dev/$1"); } # SETTING=VALUE
# Adds the values that a user would write, and a window that keeps the tests short.
use_label() {
  values+=(--values "$here/injection/$program.yaml")
  annotate stability-window=5s
}
use_canary() {
  use_label
  annotate rollout=canary
  # A rollout completes only if the program confirms the reload.
  [ "$program" != prometheus ] || annotate reconfigure=http://:8080/-/reload
}
helm() { "$HELM" --namespace="$namespace" "$@" 2>"$dir/warnings" || fail "helm $1 failed: $(cat "$dir/warnings")"; }
template() { helm template app "$here/charts/$program" "${values[@]}" "$@"; }
apply_rbac() { template | "$NODE_KUBESUP" rbac -n "$namespace" -f - | k apply -f - >/dev/null; }
# Installs or upgrades the release. The edit "typo" is invalid. The edit "unhealthy" is valid, but locks the clients out.
upgrade() { # EDIT [FLAG...]
  local settings=edit=$1
  case $1-$program in
    typo-*) settings+=',extraConfig=no_such_setting = 1' ;;
    unhealthy-pgbouncer) settings+=,user=other ;;
    unhealthy-prometheus) settings+=",web.basic_auth_users.admin=\$2y\$04\$$(printf %053d 0)" ;;
    unhealthy-*) settings+=,port=8081 ;;
  esac
  helm upgrade --install app "$here/charts/$program" --disable-openapi-validation "${values[@]}" --set "$settings" "${@:2}" >/dev/null
}

# Pods

assert_same_containers() { [ "$(containers)" = "$recorded" ] || fail "a Pod was replaced, or a container restarted"; }
three_pods_are_ready() { [ "$(each_pod '{.metadata.deletionTimestamp}{.status.containerStatuses[0].ready}' | xargs)" = "true true true" ]; }
# Waits for the workload's own update, records its Pods and containers, and points the client at those Pods.
await_pods() {
  k rollout status "$workload" --timeout=180s >/dev/null || fail "the Pods did not become ready"
  await_success "only three ready Pods exist" three_pods_are_ready
  mapfile -t pods < <(each_pod '{.metadata.name}')
  recorded=$(containers)
  each_pod '{.status.podIP}' | sort >"$dir/pods.new"
  mv "$dir/pods.new" "$dir/pods"
}
# A Pod update makes the kubelet refresh the volumes. Without an update, the kubelet takes up to 90 s.
# Only the recorded Pods are updated, because a rolling update can delete any other Pod at any time.
sync_volumes() { k annotate pods "${pods[@]}" --overwrite "sync=$EPOCHREALTIME" >/dev/null; }
containerd() { CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=1 ctr --address /run/containerd/containerd.sock --namespace k8s.io "$@"; }
kill_container() { # POD
  local id
  id=$(k get pod "$1" -o 'jsonpath={.status.containerStatuses[0].containerID}')
  containerd tasks kill --signal KILL "${id#*//}"
}
status() { k exec "$1" -- /kubesup-image/bin/kubesup status "${@:2}"; } # POD [FLAG...]
latest_is() { # STATE POD
  { status "$2" -o json || true; } | python3 -c '
import json, sys
revisions = json.load(sys.stdin)["revisions"]
sys.exit(revisions["latest"]["id"] != (revisions[sys.argv[1]] or {}).get("id"))' "$1"
}
await_latest() { # STATE
  local pod
  for pod in "${pods[@]}"; do interval=2 await_success "the latest revision is $1 on $pod" latest_is "$1" "$pod"; done
}
await_rollout() { # EXIT_STATUS [PATTERN]
  local status=0
  "$NODE_KUBESUP" rollout status -n "$namespace" "$workload" --wait --timeout 3m >"$dir/rollout" 2>&1 || status=$?
  [ $status = "$1" ] && grep -qE "${2:-}" "$dir/rollout" ||
    fail "expected status $1 and \"${2:-}\" from the rollout, but got status $status: $(cat "$dir/rollout")"
}

# Requests

# Like a Pod, the clients use a network namespace on the bridge. The CNI plugin adopts a bridge that already exists.
create_chart_network() {
  [ ! -e /run/netns/charts ] || return 0
  ip link show cni0 >/dev/null 2>&1 || ip link add cni0 address 02:00:0a:f4:00:01 type bridge
  ip netns add charts
  ip link add charts0 type veth peer name charts1 netns charts
  ip link set charts0 master cni0 up
  ip -n charts address add 10.244.0.252/24 dev charts1
  ip -n charts address add 10.244.0.253/24 dev charts1
  ip -n charts link set charts1 up
  ip -n charts route add default via 10.244.0.1
}
service_has_three_endpoints() { [ "$(iptables-save -t nat | grep -c -- "\"$namespace/app:main\" .*-j DNAT")" = 3 ]; }
# Starts the client, and waits until it receives the edit "first".
start_load() {
  await_pods
  # Clients must not connect before the Service's iptables rules exist. tests/node/rollout.sh explains why.
  await_success "the Service has three endpoints" service_has_three_endpoints
  ip netns exec charts python3 "$here/injection/client.py" "$program" "$(k get service app -o 'jsonpath={.spec.clusterIP}')" \
    "$dir/pods" >>"$dir/requests" &
  client=$!
  await_serving first
  mark
}
# Starts a new measurement. requests prints only the requests that finish afterward.
mark() { marked=$(wc -l <"$dir/requests"); }
requests() { tail -n "+$((marked + 1))" "$dir/requests"; }
failures() { requests | awk '$1 == "service" && $2 == "failed"'; }
assert_no_failures() { [ -z "$(failures)" ] || fail "requests failed: $(failures | uniq -c)"; }
pods_with() { requests | awk -v edit="$1" '$1 != "service" && $2 == edit { print $1 }' | sort -u; } # EDIT
# Prints the Pods that failed a direct request, or responded with another edit.
pods_without() { requests | awk -v edit="$1" '$1 != "service" && $2 != edit { print $1 }' | sort -u; } # EDIT
all_serve() { # EDIT
  [ -z "$(pods_with "$1" | comm -13 - "$dir/pods")" ] && [ "$(requests | grep ^service | tail -n 20 | grep -cx "service $1")" = 20 ]
}
# Waits until every Pod, and 20 consecutive requests through the Service, have responded with the edit from now on.
await_serving() { # EDIT
  local marked
  mark
  interval=0.5 await_success "every Pod serves the edit $1" all_serve "$1"
}

# Certificates

issue_certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=app -addext subjectAltName=DNS:app \
    -keyout "$dir/tls.key" -out "$dir/tls.crt" 2>/dev/null
  k create secret tls tls --cert="$dir/tls.crt" --key="$dir/tls.key" --dry-run=client -o yaml | k apply --validate=false -f - >/dev/null
}
# Renews the certificate of a chart that has one. The client trusts only the new certificate.
renew_certificate() { # EDIT CONDITION
  local address
  [[ $program == haproxy || $program == httpd ]] || return 0
  issue_certificate
  sync_volumes
  # shellcheck disable=SC2013 # Each line is one word.
  for address in $(cat "$dir/pods"); do
    await_success "$address serves the renewed certificate" \
      prints "edit-$1" curl -sS --max-time 10 --cacert "$dir/tls.crt" --resolve "app:8443:$address" https://app:8443/
  done
  await_serving "$1"
  assert_no_failures
  pass "a renewed certificate is served $2"
}
