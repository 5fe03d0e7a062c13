#!/usr/bin/env bash
# Upgrades a group with a failed edit Pod by Pod. At each step, new Pods of both versions must start with the stable
# revision.
#
#   tests/node/run.sh BINARIES tests/node/upgrade-failed-edit.sh PREVIOUS
#
# PREVIOUS is the absolute path of a checkout of commit fe092827 or later, in which `make image` has run.
#
# Node requirements: kubesup nginx stock/nginx registry
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/readme/pages.sh"
. "$here/stock/registry.sh"
. "$here/readme/project.sh"
previous=$1
wait="kubesup rollout status statefulset/web --wait"

set_image() { sed -i "s/image: kubesup:.*/image: kubesup:$1/" web/statefulset.yaml; } # TAG
set_partition() { k patch statefulset web --type=merge --patch "spec: {updateStrategy: {rollingUpdate: {partition: $1}}}" >/dev/null; } # ORDINAL
count_upgraded() { project_pods '{.spec.initContainers[0].image}' | grep -c ":$NODE_KUBESUP_TAG$"; }
replace_pod() { # NAME GREETING
  k delete pod "$1" >/dev/null
  await_response "$2"
}

mkdir "$NODE_WORK/bin"
ln -st "$NODE_WORK/bin" "$KUBECTL" "$NODE_KUBESUP"
export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
serve_images "$NODE_STOCK"/*.tar
# Both builds can have the same version.
skopeo --insecure-policy copy --quiet --preserve-digests --dest-tls-verify=false \
  "oci-archive:$previous/target/image/kubesup.tar" docker://127.0.0.1:5000/library/kubesup:previous
enter_project upgrade
(
  PATH=$(echo "$previous"/target/*-linux-gnu/release):$PATH
  run_lines "$(commands_of README.md#deploy-your-file 1 | sed -n 1p)"
  # The previous version may have no recipes.
  expect 0 "kubesup init web --kind statefulset --image nginx --file default.conf=/etc/nginx/conf.d/default.conf \
    --health-check http://pod-ip:80/ --check 'nginx -t' --reconfigure signal:HUP --reconfigure-confirm workers"
  set_image previous
  expect 0 "kubectl apply -k web && $wait"
  sed -i s/Hello/Bonjour/ web/files/default.conf
  expect 0 "kubectl apply -k web && $wait"
  sed -i s/return/retrun/ web/files/default.conf
  expect 1 "kubectl apply -k web && $wait" 'rolled back'
)
send_requests

set_partition 3
set_image "$NODE_KUBESUP_TAG"
expect 0 "kubectl apply -k web"
for ordinal in 2 1 0; do
  set_partition $ordinal
  await "Pod $ordinal has the new version" 90 '[ "$(count_upgraded)" = $((3 - ordinal)) ] && every_pod serves Bonjour'
  replace_pod web-0 Bonjour
  replace_pod web-2 Bonjour
  # With a partition, the command reports the failure, and waits for the rest of the update.
  expect 1 "$wait --timeout 10s" 'failed on web-'
  pass "with $((3 - ordinal)) of 3 Pods upgraded, new Pods start with the stable revision"
done

sed -i 's/retrun/return/; s/Bonjour/Hola/' web/files/default.conf
expect 0 "kubectl apply -k web && $wait" 'successfully rolled out'
assert_response Hola
replace_pod web-1 Hola
assert_only_successes
pass "the upgraded group takes a fix. $(count_requests)"
