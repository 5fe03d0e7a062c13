#!/usr/bin/env bash
# Tests nginx projects on a node with cgroup v2, where an OOM kill ends the whole container, including kubesup. Called
# by tests/node/run.sh, which starts the node in a qemu guest. The arguments select tests, and the default is all tests.
#
# The guest has Debian's kernel, and needs an amd64 machine but not KVM. The projects start, reload an edit, stop, and
# exceed their memory limit in the program, in the check and in a release. An edit must stop at the canary, `--wait`
# must name the cause, and a new Pod and a revert must work. If the old workers of earlier reloads have used the memory,
# the message must name them.
#
# Run the script on an idle machine. In a slow guest, a health check or a probe can time out before the OOM kill.
#
# Node requirements: kubesup stock/nginx registry guest-kernel
# shellcheck source-path=tests/node
# shellcheck disable=SC2329 # The loop at the end calls the tests by name.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../node/readme/pages.sh"
. "$here/stock/registry.sh"
. "$here/readme/project.sh"

interval=1
reload=(--check 'nginx -t' --reconfigure signal:HUP --reconfigure-confirm workers)
apply='kubectl apply -k web && kubesup rollout status deployment/web --wait'
# Only a worker allocates the connections, so the first edit passes the check. The check also initializes the zone.
large_program='connections = 2000000'
large_check='zone = "50000m"'

set_values() { printf '%s\n' "greeting = \"$1\"" "${@:2}" >web/values.toml; } # GREETING [LINE]
first_pod() { project_pods '{.metadata.name}' | sed -n 1p; }
all_serve() { # GREETING
  local address
  [ "$(project_pods '{.status.containerStatuses[0].ready}' | uniq -c | xargs)" = "$replicas true" ] || return 1
  for address in $(project_pods '{.status.podIP}'); do serves "$address" "$1" || return 1; done
}
# Prints the name and the restart count of each Pod whose container has restarted.
restarted() { project_pods '{.metadata.name} {.status.containerStatuses[0].restartCount}' | awk '$2 > 0'; }

create() { # REPLICAS [INIT_FLAG...]
  replicas=$1
  touch nginx.conf
  kubesup init web --image nginx --recipe none --template nginx.conf=/etc/nginx/nginx.conf \
    --health-check http://pod-ip:80/ "${@:2}" >/dev/null
  cat >web/config/nginx.conf <<'CONFIG'
user nginx;
error_log stderr;
events { worker_connections {{cfg.connections}}; }
http {
  access_log off;
  limit_conn_zone $binary_remote_addr zone=clients:{{cfg.zone}};
  server {
    listen 80;
    location / { return 200 "{{cfg.greeting}}\n"; }
    location /slow { alias /tmp/slow; limit_rate 10k; }
  }
}
CONFIG
  printf '%s\n' 'greeting = "Hello"' 'connections = 512' 'zone = "1m"' >>web/default.toml
  sed -i "s/replicas: 3/replicas: $replicas/" web/deployment.yaml
  # The guest cannot reach the registry on this loopback interface.
  printf '%s\n' 'imagePullPolicy: Never' 'resources: {limits: {memory: 128Mi}}' |
    insert_after web/deployment.yaml 'image: nginx' '          '
}
deploy() { # REPLICAS [INIT_FLAG...]
  local cgroup
  create "$@"
  expect 0 "$apply"
  all_serve Hello || fail "a Pod does not serve the first greeting"
  cgroup=$(k exec deployment/web -- sh -c 'cd /sys/fs/cgroup && stat -fc %T . && cat memory.oom.group memory.max' | xargs) || true
  [ "$cgroup" = "cgroup2fs 1 $((128 << 20))" ] || fail "expected cgroup v2, memory.oom.group 1 and 128 MiB, but got: $cgroup"
  pass "$suite: the project starts on cgroup v2 with memory.oom.group 1"
}

# Applies an edit that exceeds the memory limit, replaces the canary, and reverts the edit.
exceed_limit() { # STABLE_GREETING LINE
  local canary
  set_values Large "$2"
  expect 1 "$apply" 'OOM-killed at its memory limit of 128 MiB'
  grep -A1 "^The edit" output
  await "every Pod serves the stable revision" 120 "all_serve $1"
  canary=$(restarted | cut -d' ' -f1)
  [ "$(restarted)" = "$canary 1" ] || fail "expected one restart of one container, but got: $(restarted)"
  pass "$suite: $2 kills only the canary, which returns to the stable revision"

  k delete pod "$canary" >/dev/null
  await "a new Pod serves the stable revision" 180 "all_serve $1"
  expect 1 "$apply" OOM-killed
  set_values "$1"
  expect 0 "$apply"
  all_serve "$1" && [ -z "$(restarted)" ] || fail "the new Pod or the revert has failed"
  pass "$suite: a new Pod starts during the failed edit, and the revert completes"
}

test_group() {
  local pids pod download
  deploy 3 "${reload[@]}"
  send_requests
  pids=$(project_pids && project_containers)
  set_values Bonjour
  expect 0 "$apply"
  all_serve Bonjour && [ "$(project_pids && project_containers)" = "$pids" ] || fail "the edit did not reload every Pod in place"
  pass "$suite: an edit reloads every Pod"

  # The download takes 15 seconds, so it outlasts the drain. The finalizer preserves the exit status.
  pod=$(first_pod)
  k patch pod "$pod" -p '{"metadata": {"finalizers": ["kubesup.dev/test"]}}' >/dev/null
  k exec "$pod" -- truncate --size=150K /tmp/slow
  curl -fsSN --max-time 60 -o slow "$(k get pod "$pod" -o 'jsonpath={.status.podIP}')/slow" &
  download=$!
  await "the download has begun" 30 "test -s slow"
  k delete pod "$pod" --wait=false >/dev/null
  wait $download || fail "the shutdown interrupted a download"
  expect 0 "kubectl wait pod/$pod --for=jsonpath={.status.phase}=Succeeded --timeout=60s"
  k patch pod "$pod" -p '{"metadata": {"finalizers": null}}' >/dev/null
  await "the Pod is replaced" 180 "all_serve Bonjour"
  assert_only_successes
  pass "$suite: a Pod completes its download and exits with status 0. $(count_requests)"

  exceed_limit Bonjour "$large_program"
  exceed_limit Bonjour "$large_check"
  count_requests
}

test_single() {
  deploy 1 "${reload[@]}"
  exceed_limit Hello "$large_program"
  exceed_limit Hello "$large_check"
}

# Clients hold a download through each edit, so each reload leaves a worker with its 30 MiB.
test_workers() {
  local edit address status=0
  deploy 1 "${reload[@]}"
  k exec deployment/web -- sh -c 'truncate --size 1G /tmp/slow'
  address=$(project_pods '{.status.podIP}')
  for edit in {1..8}; do
    curl --silent --output /dev/null "$address/slow" &
    set_values "Edit-$edit" 'connections = 75000'
    bash -c "$apply" >output 2>&1 || { status=$? && break; }
  done
  [ $status = 1 ] && grep -E '^The likely cause is the memory of [0-9]+ old worker processes' output ||
    fail "the message does not name the old workers: $(cat output)"
  ! grep 'Fix .*the ConfigMap' output || fail "the message blames the ConfigMap"
  await "the Pod serves the previous edit" 120 "all_serve Edit-$((edit - 1))"
  expect 0 "kubesup rollout retry deployment/web && kubesup rollout status deployment/web --wait"
  all_serve "Edit-$edit" || fail "the retry has not applied the edit"
  pass "$suite: edit $edit fails because of the old workers, and succeeds in a retry"
}

# By default, a project has no check, and an edit restarts its program.
test_restart() {
  deploy 2
  exceed_limit Hello "$large_program"
}

test_release() {
  deploy 1
  send_requests
  sed -i "s/^connections.*/$large_program/" web/default.toml
  expect 1 "$apply" 'rolling update .* failed'
  grep '^Cause: .*OOM-killed' output || fail "the message does not name the OOM kill: $(cat output)"
  expect 0 "kubectl rollout undo deployment/web && kubesup rollout status deployment/web --wait"
  assert_only_successes
  pass "$suite: a release that exceeds the limit stalls, and an undo completes. $(count_requests)"
}

# Without a canary, only the Pod's volume tells the next container which edit has failed.
test_alone() {
  local line restarts=0
  create 1 "${reload[@]}"
  sed -i 's|kubesup.dev/rollout: .*|kubesup.dev/rollout: parallel|' web/deployment.yaml
  expect 0 "kubectl apply -k web && kubectl rollout status deployment/web"
  await "the first revision is stable" 90 "forwarded_get $(project_pods '{.metadata.name}') v1/status | grep 'stable.:{'"
  for line in "$large_check" "$large_program"; do
    set_values Large "$line"
    expect 0 "kubectl apply -k web"
    restarts=$((restarts + 1))
    await "the next container serves the stable revision" 120 "restarted | grep ' $restarts\$' && all_serve Hello"
    forwarded_get "$(project_pods '{.metadata.name}')" 'readyz?verbose' >output
    grep -q "stays rolled back" output || fail "/readyz does not report the rollback: $(cat output)"
    pass "$suite: a Pod without a canary rolls back $line"
  done
}

# With the kubelet's singleProcessOOMKill, memory.oom.group is 0. kubesup survives, and reads the cause from the cgroup.
test_process() {
  local id
  deploy 1 "${reload[@]}"
  id=$(project_pods '{.status.containerStatuses[0].containerID}')
  # A privileged container has the node's cgroups.
  k --user=node --namespace=default run ungroup --image=nginx --image-pull-policy=Never --privileged --restart=Never -- \
    bash -c "echo 0 >/sys/fs/cgroup/*/kubepods/burstable/*/${id##*/}/memory.oom.group" >/dev/null
  expect 0 "kubectl --user=node --namespace=default wait pod/ungroup --for=jsonpath={.status.phase}=Succeeded --timeout=90s"
  set_values Large "$large_check"
  expect 1 "$apply" 'out of memory \(limit 128Mi\)'
  all_serve Hello && [ -z "$(restarted)" ] || fail "the OOM kill of the check has disturbed the program"
  pass "$suite: with memory.oom.group 0, kubesup reports the OOM kill of its check"
}

PATH=$(dirname "$KUBECTL"):$(dirname "$NODE_KUBESUP"):$PATH
export KUBECACHEDIR=$NODE_WORK/cache
serve_images "$NODE_STOCK/nginx.tar"
k get nodes -o wide
[ $# -gt 0 ] || set -- group single workers restart release alone process
for name; do
  (
    enter_project "$name"
    "test_$name"
    k delete deployment web >/dev/null
  )
done
