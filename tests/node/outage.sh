#!/usr/bin/env bash
# Fixes an outage in which every nginx is healthy but unready, while one Pod has a directory in place of its file. The
# control is the same server in a plain Deployment. Called by tests/node/run.sh.
#
# kubesup must not roll the fix back. The script counts the failed requests of both workloads.
#
# Node requirements: kubesup nginx stock/nginx registry
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"
. "$here/readme/project.sh"

path=/etc/nginx/conf.d/default.conf
probe='{httpGet: {path: /ready, port: 80}, periodSeconds: 2}'

write_file() { # GREETING FLAG_FILE, which makes a Pod unready
  cat >web/files/default.conf <<CONFIG
server {
  listen 80;
  location / { return 200 "$1\n"; }
  location /ready { if (-f $2) { return 503; } return 200; }
}
CONFIG
  cp web/files/default.conf control
}
create_control() {
  mkdir control
  cat >control/kustomization.yaml <<'YAML'
resources: [control.yaml]
configMapGenerator: [{name: control, files: [default.conf]}]
labels: [{pairs: {app.kubernetes.io/instance: control}, includeSelectors: true}]
YAML
  cat >control/control.yaml <<YAML
apiVersion: apps/v1
kind: Deployment
metadata: {name: control}
spec:
  replicas: 3
  template:
    spec:
      containers:
        - {name: main, image: nginx, readinessProbe: $probe, volumeMounts: [{name: files, mountPath: ${path%/*}}]}
      volumes: [{name: files, configMap: {name: control}}]
---
apiVersion: v1
kind: Service
metadata: {name: control}
spec: {ports: [{port: 80}]}
YAML
}
all_serve() { every_pod serves "$1" && instance=control every_pod serves "$1"; } # LINE

mkdir "$NODE_WORK/bin"
ln -st "$NODE_WORK/bin" "$KUBECTL" "$NODE_KUBESUP"
export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
serve_images "$NODE_STOCK"/*.tar
enter_project outage
run_lines "$(commands_of README.md#deploy-your-file 1 | grep -v ^kubectl)"
cat >>web/kustomization.yaml <<YAML
patches:
  - target: {kind: Deployment}
    patch: |
      - {op: replace, path: /spec/template/spec/containers/0/readinessProbe, value: $probe}
YAML
create_control
write_file Hello /tmp/down
expect 0 "kubectl apply -k control && kubectl apply -k web && kubesup rollout status deployment/web --wait"
await "both workloads respond" 90 'all_serve Hello'

for pod in $(k get pods -o name); do k exec "$pod" -c main -- touch /tmp/down; done
k exec "$(project_pods '{.metadata.name}' | sed -n 1p)" -c main -- sh -c "rm $path && mkdir $path"
await "no Pod is ready" 60 '! each_pod "{.status.containerStatuses[0].ready}" | grep true'
before=$(project_containers)

for name in web control; do
  (python3 "$here/readme/load.py" "$(instance=$name service_address)" >$name.requests &)
done
write_file Fixed /tmp/never
expect 0 "kubectl apply -k control && kubectl apply -k web && kubesup rollout status deployment/web --wait" 'successfully rolled out'
await "both workloads have the fix" 90 'all_serve Fixed'
[ "$(project_containers)" = "$before" ] || fail "a container has restarted"
! sed -n '/^ok Fixed/,$p' web.requests | grep -v '^ok Fixed' || fail "the outage has returned: $(uniq -c web.requests)"
grep -q '^ok Fixed' web.requests || fail "the Service has never responded"
pass "the fix stays. Failed requests: $(grep -c ^failed web.requests) with kubesup, $(grep -c ^failed control.requests) in the control"
