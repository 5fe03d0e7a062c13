#!/usr/bin/env bash
# Upgrades a project and a release of the chart from the previous version under load, by following the changelog.
#
#   tests/node/run.sh BINARIES tests/node/upgrade.sh PREVIOUS
#
# PREVIOUS is the absolute path of a checkout of the previous version, in which `make image` has run.
#
# Node requirements: kubesup nginx stock/nginx stock/unprivileged registry helm
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"
. "$here/readme/project.sh"
. "$here/readme/daily.sh"
previous=$1

# Runs a command with the previous version of kubesup in PATH.
with_previous() { PATH=$(echo "$previous"/target/*-linux-gnu/release):$PATH "$@"; }
assert_version() { # POD_SELECTOR
  local pod
  for pod in $(k get pods --selector="$1" -o name); do
    expect 0 "kubectl exec $pod -c main -- /kubesup/kubesup --version" " $NODE_KUBESUP_TAG"
  done
}

test_project() {
  local section=CHANGELOG.md#upgrade-a-project
  enter_project project
  root=$previous with_previous run_commands "$create#steps" 1 2
  store_certificate
  root=$previous block "$certificate" yaml 1 | add_annotations
  block "$certificate" nginx 1 >>web/files/default.conf
  with_previous apply_change
  # The rollout state then has more than one revision.
  echo typo >>web/files/default.conf
  with_previous expect 1 "kubectl apply -k web && kubesup rollout status deployment/web --wait" 'was rolled back'
  sed -i '$d' web/files/default.conf
  with_previous apply_change
  send_requests

  expect 1 "kubesup check -k web" 'restart-if-changed is not set'
  kubesup recipes nginx | sed -n '/kubesup.dev\/restart-if-changed:/p; /^    [a-z]*: /p' |
    insert_after web/deployment.yaml '^      annotations:' '      '
  expect 1 "kubesup check -k web" secret-on-disk
  ! grep restart-if-changed output || fail "the project still lacks the restart rules"
  sed -i '/{name: kubesup, emptyDir/d' web/deployment.yaml
  block $section yaml 1 | insert_after web/deployment.yaml '^      volumes:' '        '
  block $section yaml 2 | insert_after web/deployment.yaml 'mountPath: \/usr\/local\/bin\/kubesup' '            '
  sed -i "s/image: kubesup:.*/image: kubesup:$NODE_KUBESUP_TAG/" web/deployment.yaml
  run_commands $section 1
  await "three Pods have the certificate" 90 'every_pod serves_tls Hello'
  assert_version app.kubernetes.io/instance=web
  pass "project: the Pods run the new version. $(count_requests)"

  mkdir again
  (cd again && create_file_project && cp -r web/{deployment.yaml,kustomization.yaml,names} ../web)
  block "$certificate" yaml 1 | add_annotations
  run_commands $section 1
  await "three Pods have the certificate" 90 'every_pod serves_tls Hello'
  sed -i s/Hello/Bonjour/ web/files/default.conf
  run_commands $section 1
  every_pod serves_tls Bonjour || fail "a Pod lacks the edit"
  assert_only_successes
  pass "project: the new workload takes an edit. $(count_requests)"
}

test_chart() {
  local overlay=$previous/tests/packaging/overlay
  enter_namespace chart node
  ln -s "$root/manifests" .
  expect 0 "helm install web $previous/manifests/helm -f $overlay/values.yaml --wait --set workload.image=unprivileged \
    --set 'workload.args={nginx,-c,/kubesup/svc/web/config/nginx.conf,-g,daemon off;}' --set-string config.worker_connections=64 \
    --set-file 'templates.nginx\\.conf=$overlay/nginx.conf' --set-file hooks.check=$overlay/check"
  expect 0 "kubectl create service clusterip web --tcp=80:8080 && kubectl set selector service web app.kubernetes.io/name=web"
  await "the Service responds" 60 "curl -f --max-time 2 $(service_address)"
  send_requests

  expect 1 "helm upgrade web manifests/helm --reuse-values" 'older than the chart'
  run_commands CHANGELOG.md#upgrade-a-release-of-the-helm-chart 1
  assert_version app.kubernetes.io/name=web
  expect 0 "kubectl exec web-web-0 -- ls /kubesup-token/token"
  expect 0 "helm upgrade web manifests/helm --reuse-values --set-string config.worker_connections=128"
  expect 0 "kubectl exec web-web-0 -- cat /kubesup/svc/web/config/nginx.conf" 'worker_connections 128'
  assert_only_successes
  pass "chart: the Pods run the new version, and take an edit. $(count_requests)"
}

prepare_node
serve_images "$NODE_STOCK"/*.tar "$previous/target/image/kubesup.tar"
test_project &
project=$!
result=0
test_chart &
wait $! || result=1
wait $project || result=1
exit $result
