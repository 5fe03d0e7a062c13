# shellcheck shell=bash disable=SC2154,SC2034 # readme.sh and its libraries define and use the variables.
# Tests that the key of the certificate guide stays off the node's disk. Sourced by readme.sh.

# Prints each file of a Pod or a container that has the key and is not on a volume in memory. The directory of the test
# has the key itself, and is older than the search.
files_with_key() {
  find "$NODE_WORK"/{kubelet,containerd,logs} -xdev -type f -newer started -print0 2>/dev/null |
    xargs -0r grep -lsF -e "$(sed -n 2p tls.key)" -e "$(base64 -w0 tls.key | cut -c41-100)" || true
}

deploy_certificate() { # NAMESPACE
  enter_project "$1"
  touch started
  create_file_project
  add_certificate
}

test_key_on_disk() {
  local before
  deploy_certificate disk
  apply_change
  before=$(project_containers)
  send_requests

  sed -i 's/{medium: Memory}/{}/' web/deployment.yaml
  expect 1 "kubesup check -k web" 'secret-on-disk'
  expect 0 "kubectl apply -k web"
  await "the new Pod names the fix" 90 "k logs -l app.kubernetes.io/instance=web --tail=20 | grep 'emptyDir with medium: Memory'"
  [ "$(project_containers | grep -cFx "$before")" = 3 ] || fail "the release has replaced a Pod"
  [ -z "$(files_with_key)" ] || fail "the key is on the disk: $(files_with_key)"
  assert_only_successes
  pass "disk: a release with a volume on the disk stalls, and names the fix. $(count_requests)"

  # This also shows that the search can find the key.
  expect 0 "kubectl set env deployment/web -c main KUBESUP_CACHE_SECRETS=true && kubectl rollout status deployment/web"
  [[ $(files_with_key) == *tls.key* ]] || fail "the search does not find the key on a disk"
  pass "disk: cache-secrets accepts the disk"
}

test_key() {
  deploy_certificate key
  apply_change
  await "three Pods have the certificate" 90 'every_pod serves_tls Hello'
  deploy_plain_with_certificate
  [ -z "$(files_with_key)" ] || fail "the key is on the disk: $(files_with_key)"
  pass "key: no file on the node's disk has the key, neither of the project nor of a plain Deployment"
}

# Continues test_key. Stops the API server, so no other test may run.
restart_with_key_during_outage() {
  local pod address container process
  suite=key
  cd "$NODE_WORK/pages/key/empty" || exit
  namespace=key
  read -r pod address container < <(project_pods '{.metadata.name} {.status.podIP} {.status.containerStatuses[0].containerID}')
  process=$(ctr --address /run/containerd/containerd.sock --namespace k8s.io tasks list |
    awk -v id="${container#*//}" '$1 == id { print $2 }')
  await "the Secret is cached" 30 "k exec $pod -- sh -c 'grep -q web-tls /kubesup/cache/state && test ! -e /kubesup/cache/handover'"
  stop_api_server
  kill -KILL "$process"
  await "the container has exited" 10 "! kill -0 $process"
  await "the new container serves the certificate" 60 "serves_tls $address Hello"
  start_api_server
  pass "key: a restarted container serves the certificate during an outage of the API server"
}
