#!/usr/bin/env bash
# Publishes a release on the test node, and installs it. Called by tests/release/publish.sh.
#
#   tests.sh BUILDS NGINX_IMAGE
set -euo pipefail
: "${NODE_WORK:?run make rehearse PART=publish}"
. "$(dirname "${BASH_SOURCE[0]}")/../../node/readme/pages.sh"
. "$root/tests/node/readme/project.sh"
. "$root/tests/release/publish/services.sh"
cd "$root"
. release/common.sh
builds=$1 nginx=$2 work=$NODE_WORK/publish
workflow=.github/workflows/release.yaml page=docs/how-to/install.md
arm=downloads/release-arm64/kubesup-$version
# The requests that change the registry or a release.
writes='^(POST|PUT|PATCH|DELETE) '

export GITHUB_REF_NAME=v$version GITHUB_ACTOR=Actor GH_TOKEN=workflow-token GH_NO_UPDATE_NOTIFIER=1 DO_NOT_TRACK=1
export REGISTRY_USERNAME=publisher REGISTRY_PASSWORD='pass: $word' GITHUB_OUTPUT=$work/outputs
# Keep the files of all tools in the node's directory. As root, skopeo would write its cache to /var/lib/containers.
export RUSTUP_HOME=${RUSTUP_HOME:-$HOME/.rustup} CARGO_HOME=${CARGO_HOME:-$HOME/.cargo}
export HOME=$work/home TMPDIR=$work/tmp _CONTAINERS_ROOTLESS_UID=1
unset "${!XDG_@}" GH_HOST KREW_ROOT DOCKER_CONFIG REGISTRY_AUTH_FILE SOURCE_URL
export PATH=$HOME/.local/bin:$HOME/.krew/bin:$PATH
mkdir -p "$HOME" "$TMPDIR"
cd "$work"
# The tests edit the changelog, so the scripts run from a copy.
cp -r "$root"/{release,examples,Cargo.toml,CHANGELOG.md} .

# Prints the workflow's command that starts with a prefix.
step() { grep -oP "run: \K\Q$1\E.*" "$root/$workflow"; } # PREFIX
prepare=$(step release/prepare.sh)
publish=$(step release/publish.sh)
# cosign warns that the tests have no transparency log, which `expect` would reject.
run() { timeout 300 bash -eo pipefail -c "$1" >output 2>&1 || fail "$1: $(cat output)"; } # COMMAND

# An artifact of a workflow loses its file modes.
download() {
  rm -rf downloads
  cp -r --no-preserve=mode "$builds" downloads
}
update_checksums() { release/index.sh downloads/release-arm64 >/dev/null; }
# Replaces the arm64 image with a valid image that has other content.
change_image() { # [NAME [ARCHITECTURE]]
  release/oci-archive.sh "$arm-linux-arm64.oci.tar" "${1:-$image}" "${2:-arm64}" /bin/kubesup bin/kubesup=Cargo.toml >/dev/null
  update_checksums
}
# Prints every tag with its digest from the registry's storage, and the releases.
published() {
  find storage -path '*/tags/*/current/link' -exec grep -H . {} + | sort
  cat releases.json
}
log_in() { # as a user, which the script must not rely on
  export DOCKER_CONFIG=$work/user REGISTRY_AUTH_FILE=$work/user/config.json
  skopeo login --username "$REGISTRY_USERNAME" --password "$REGISTRY_PASSWORD" "$REGISTRY" >/dev/null
}
tagged_digest() { cat "$work/storage/docker/registry/v2/repositories/$REPOSITORY/_manifests/tags/$version/current/link"; }
commands_with() { # PATTERN, which selects commands of the installation page
  local number
  for number in $(seq "$(grep -c '```sh' "$root/$page")"); do commands_of $page "$number"; done | grep -E "$1"
}
run_page() { # PATTERN
  local commands
  commands=$(commands_with "$1") || fail "$page has no command that matches $1"
  run "$commands"
}

# Downloads the only release to target/artifacts, and verifies it as the installation page does.
assert_complete() (
  [ "$(tagged_digest)" = "$digest" ] || fail "the tag has the digest $(tagged_digest), expected $digest"
  [ "$(jq -c 'map([.draft, .prerelease, (.assets | length)])' releases.json)" = '[[false,false,12]]' ] ||
    fail "expected one published release with 12 files: $(cat releases.json)"
  rm -rf target/artifacts
  mkdir -p target/artifacts
  jq -r '.[].assets[] | "assets/\(.id) target/artifacts/\(.name)"' releases.json | xargs -L1 cp
  cd target/artifacts
  log_in
  run_page '^(cosign|sha256sum) '
  grep -qF "\"docker-manifest-digest\":\"$digest\"" output && [ "$(grep -c ': OK$' output)" = 10 ] ||
    fail "the page's commands did not verify the digest and 10 files: $(cat output)"
)

assert_rejected() { # DESCRIPTION ERROR [VARIABLE=VALUE]
  : >requests
  expect 1 "${3:-} $publish" "$2"
  ! grep -E "$writes" requests || fail "the script published something despite $1"
  pass "the script stops before its first push: $1"
  download
}

test_settings() {
  expect 0 "REGISTRY= REPOSITORY= $prepare"
  grep -qx "IMAGE=ghcr.io/owner/kubesup:$version" outputs || fail "unexpected defaults: $(cat outputs)"
  diff <(grep -oP 'outputs\.\K\w+' "$root/$workflow" | sort -u) <(cut -d= -f1 outputs | sort) ||
    fail "the workflow and release/prepare.sh name different outputs"
  expect 1 "GITHUB_REF_NAME=v9.9.9 $prepare" 'invalid tag'
  expect 1 "REPOSITORY=Me/kubesup $prepare" 'invalid REPOSITORY'
  expect 1 "REGISTRY=https://$REGISTRY $prepare" 'invalid REGISTRY'
  pass "the image name has a lowercase default, and invalid settings fail before the build"

  echo wait_timer >reviewers
  assert_rejected "no reviewers" 'requires no review'
  reset_services
  printf '## %s\n\n## 0.0.1\n\nOld.\n' "$version" >CHANGELOG.md
  assert_rejected "no release notes" 'CHANGELOG.md has no text'
  cp "$root/CHANGELOG.md" .
  assert_rejected "a wrong password" 'invalid username/password' REGISTRY_PASSWORD=wrong
  assert_rejected "a refused connection" 'connection refused' "REGISTRY=$REGISTRY:1"
  # The test registry would accept the workflow's token under either of its names.
  assert_rejected "no password for another registry than GitHub's" 'no credentials' 'REGISTRY_USERNAME= REGISTRY_PASSWORD='
  assert_rejected "a build for another registry" 'invalid image' 'REGISTRY= REGISTRY_USERNAME= REGISTRY_PASSWORD='
  grep -q 'Login Succeeded' output || fail "the script did not log in with the workflow's token: $(cat output)"
}

test_invalid_files() {
  local name
  for name in amd64 arm64; do
    rm -r "downloads/release-$name"
    assert_rejected "no $name build" "linux-$name.oci.tar is missing"
  done
  rm "$arm-darwin-arm64.tar.gz"
  update_checksums
  assert_rejected "no macOS archive" 'darwin-arm64.tar.gz is missing'
  for name in "${arm/arm64/amd64}-linux-amd64.tar.gz" "$arm"-{linux-arm64.oci.tar,unlisted}; do
    echo >>"$name"
    assert_rejected "no matching checksum for ${name##*/}" 'do not match its SHA256SUMS'
  done
  rm downloads/release-arm64/SHA256SUMS
  assert_rejected "no checksums" 'do not match its SHA256SUMS'
  echo >>"$arm.tgz"
  update_checksums
  assert_rejected "two different charts" 'differs between the builds'
  change_image "$image" amd64
  assert_rejected "an image for the wrong architecture" "but it is $image for amd64"
  name=$arm-linux-arm64.oci.tar
  printf corrupt | dd of="$name" bs=1 seek=$(($(wc -c <"$name") / 2)) conv=notrunc status=none
  update_checksums
  assert_rejected "a corrupt layer" 'an image archive is corrupt'
}

test_publish() {
  local before
  printf '\n[A](docs/a.md#b) [B](https://b.example)\n' >links
  sed -i -e "/^## $version/r links" -e '$a ## 0.0.1\n\nOLDER' CHANGELOG.md
  run "$publish"
  digest=$(tagged_digest)
  [ "$(tail -n 1 output)" = "$image@$digest" ] || fail "the script did not print the image: $(cat output)"
  assert_complete
  jq -r '.[].body' releases.json >notes
  grep -qF "[A]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/v$version/docs/a.md#b) [B](https://b.example)" notes &&
    grep -qF "$image@$digest" notes && ! grep -q OLDER notes || fail "unexpected release notes: $(cat notes)"
  pass "published and verified $image@$digest"
  before=$(published)
  run "$publish"
  [ "$(published)" = "$before" ] || fail "a repeat changed the tags or the release"
  pass "a repeat changes no tag and no release"
}

test_conflicts() {
  local before action
  change_image
  assert_rejected "other files than the published release" 'already published with other files'
  echo '500 GET .*/releases' >fault
  assert_rejected "an error from GitHub" 'cannot list the releases'
  : >fault
  echo "[{\"id\": 0, \"tag_name\": \"v$version\", \"draft\": false, \"assets\": []}]" >releases.json
  assert_rejected "a release that was created manually" 'exists without SHA256SUMS'

  # Without a GitHub release, only the registry's response protects the tag.
  echo '[]' >releases.json
  before=$(published)
  change_image
  expect 1 "$publish" "already published as $digest"
  for action in 401 403 404 500 drop; do
    echo "$action GET .*/manifests/$version" >fault
    expect 1 "$publish" 'cannot determine whether'
  done
  [ "$(published)" = "$before" ] || fail "another image changed the tags or the releases"
  pass "another image moves no tag, even if reading the tag fails with 401, 403, a proxy's 404, 500 or a lost connection"
  download
}

interrupt_at() { # REQUEST
  local status=0
  reset_services
  echo "kill $1" >fault
  { setsid bash -c "echo \$\$ >pid; exec $publish" >output 2>&1; } 2>/dev/null || status=$?
  [ $status = 137 ] || fail "expected SIGKILL at $1, but got status $status: $(cat output)"
  : >fault
}

test_interruptions() {
  local request
  interrupt_at 'POST .*/releases$'
  run "jq '.[].author.login = \"person\"' releases.json"
  mv output releases.json
  run "$publish"
  [ "$(jq -c 'map(.draft)' releases.json)" = '[true,false]' ] || fail "the script deleted a person's draft"
  # A layer, one architecture, the index, a signature, the tag, the draft, one file, and the publication of the draft.
  for request in 'PATCH .*/blobs/' 'PUT .*/manifests/' "PUT .*/manifests/$digest" 'PUT .*/manifests/sha256-' \
    "PUT .*/manifests/$version" 'POST .*/releases$' 'POST .*/assets.*tgz' 'PATCH .*/releases/'; do
    interrupt_at "$request"
    if tagged_digest &>/dev/null; then (log_in && run_page '^cosign verify '); fi
    run "$publish"
    assert_complete
    pass "a repeat after SIGKILL at $request publishes the same digest"
  done
}

test_architectures() {
  local pair name verify
  verify=$(commands_with '^cosign verify ')
  for pair in amd64:X86-64 arm64:AArch64; do
    name=${pair%:*}
    run "skopeo --override-arch $name copy --digestfile digest docker://$image dir:$name"
    tar -xf "$name/$(jq -r '.layers[0].digest[7:]' "$name/manifest.json")" -C "$name"
    expect 0 "readelf --file-header $name/bin/kubesup" "Machine:.*${pair#*:}"
    run "tar -xOf target/artifacts/*-linux-$name.tar.gz kubesup-$version-linux-$name/kubesup | cmp - $name/bin/kubesup"
    run "${verify/$image/${image%:*}@$(<digest)}"
  done
  pass "each architecture has a signed image with the binary of its archive"
  run "! ${verify/OWNER/other}"
  grep -q 'expected SAN value' output || fail "expected an error about the signer: $(cat output)"
  cp target/artifacts/SHA256SUMS* .
  echo >>SHA256SUMS
  run "! $(commands_with '^cosign verify-blob ')"
  grep -q 'invalid signature' output || fail "expected an error about the signature: $(cat output)"
  pass "the verification fails for another signer, and for changed checksums"
}

test_installation() {
  run_page '^(tar|install|ln) '
  IMAGE=$image run "$(step 'release/smoke.sh target/kubesup-')"
  expect 0 'kubectl kubesup --version' "$version"
  rm "$HOME/.local/bin/kubectl-kubesup"
  # krew requires its index, even for a local manifest.
  run "git init $HOME/.krew/index/default"
  KREW_NO_UPGRADE_CHECK=1 run_page '^kubectl krew '
  expect 0 'kubectl kubesup --version' "$version"
  pass "the page's commands install the released command, also with krew"
}

test_project() (
  local pinned=$image@$digest layer
  layer=$(jq -r '.layers[0].digest' "$architecture/manifest.json")
  run "skopeo copy --preserve-digests oci-archive:$nginx docker://$REGISTRY/nginx"
  enter_project released
  run "kubectl create secret docker-registry login --from-file=.dockerconfigjson=$REGISTRY_AUTH_FILE"
  run_lines "$(commands_of README.md#deploy-your-file 1 | sed "\$d; s|--image nginx|--image $REGISTRY/nginx --recipe nginx --kubesup-image $pinned|")"
  insert_after web/deployment.yaml '^    spec:' '      ' <<<'imagePullSecrets: [{name: login}]'
  run_lines "$(commands_of README.md#deploy-your-file 1 | sed -n '$p')"
  await_response Hello
  [ "$(project_pods '{.status.initContainerStatuses[0].imageID}' | uniq)" = "${image%:*}@$digest" ] &&
    grep -q "^GET .*/blobs/$layer.* containerd" "$work/requests" || fail "the node did not pull $pinned"
  run_commands README.md#make-an-edit 1
  await_response Bonjour
  pass "the node pulls the image by digest, and the README's project serves an edit"
)

test_chart() (
  standard=baseline enter_namespace chart node
  run "kubectl create secret docker-registry login --from-file=.dockerconfigjson=$REGISTRY_AUTH_FILE"
  run "helm install web $work/target/artifacts/kubesup-$version.tgz --wait --timeout 2m --set components.restricted=false \
    --set workload.image=$REGISTRY/nginx --set-string 'workload.args={nginx,-g,daemon off;}' \
    --set 'workload.pod.imagePullSecrets[0].name=login'"
  [ "$(each_pod '{.status.initContainerStatuses[0].imageID}')" = "${image%:*}@$digest" ] || fail "the chart uses another image"
  await "the chart's Pod serves" 30 "curl --fail --max-time 5 $(each_pod '{.status.podIP}')"
  pass "the released chart uses the published image by default, and its Pod serves"
)

test_manual_push() {
  local archive=target/artifacts/kubesup-$version-linux-amd64.oci.tar
  reset_services
  # `make image` packs its archive with the same function.
  install -D "$archive" target/image/kubesup.tar
  run_page '^skopeo copy '
  [ "$(tagged_digest)" = "$(tar -xOf "$archive" index.json | jq -r '.manifests[0].digest')" ] ||
    fail "skopeo changed the digest that make release prints"
  pass "the page's skopeo commands push the image with the digest of the build"
}

start_services
create_signer
download
test_settings
test_invalid_files
test_publish
test_conflicts
test_interruptions
log_in
test_architectures
test_installation
test_project
test_chart
test_manual_push
