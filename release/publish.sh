#!/usr/bin/env bash
# Pushes and signs the image of a release, creates the GitHub release, and prints the image with its digest.
#
# Usage: release/publish.sh DIRECTORY...
#   DIRECTORY  output of `make release` and release/darwin.sh for one architecture
#
# The script checks all files before its first push. You can repeat it after an interruption, and it never changes a
# published version. A registry cannot lock a tag, so do not run it twice at the same time.
#
# It needs cosign, gh, jq, skopeo, the variables of GitHub Actions, and these variables:
#   GH_TOKEN                              the workflow's token
#   REGISTRY, REPOSITORY                  the image name [default: the repository's name in GitHub's registry]
#   REGISTRY_USERNAME, REGISTRY_PASSWORD  the login [default, only for GitHub's registry: the workflow's token]
set -euo pipefail
export LC_ALL=C
[ $# -gt 0 ] || { echo "usage: release/publish.sh DIRECTORY..." >&2; exit 64; }
mapfile -t builds < <(realpath -m -- "$@")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. release/github.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files layout=$work/image name=${image%:*}
releases=repos/$GITHUB_REPOSITORY/releases
architectures=(amd64 arm64)
# docs/how-to/install.md tells users to expect this signer.
signer=(--certificate-oidc-issuer https://token.actions.githubusercontent.com
  --certificate-identity "$SOURCE_URL/.github/workflows/release.yaml@refs/tags/v$version")

digest_of() { echo "sha256:$(sha256sum <"$1" | cut -d' ' -f1)"; } # FILE
# The source is always a local file, which has no signature for a policy to check.
copy_image() { skopeo --insecure-policy --tmpdir "$work" copy --quiet --all --preserve-digests "$@"; } # FROM TO

log_in() {
  # The workflow's token can write to the source repository, so no other registry may receive it.
  if [ "$REGISTRY" = "$github_registry" ]; then
    : "${REGISTRY_USERNAME:=$GITHUB_ACTOR}" "${REGISTRY_PASSWORD:=$GH_TOKEN}"
  fi
  [ -n "${REGISTRY_USERNAME:-}" ] && [ -n "${REGISTRY_PASSWORD:-}" ] ||
    fail "cannot log in to $REGISTRY: no credentials; set the secrets REGISTRY_USERNAME and REGISTRY_PASSWORD"
  env -u REGISTRY_AUTH_FILE skopeo login --compat-auth-file "$work/config.json" --username "$REGISTRY_USERNAME" \
    --password-stdin "$REGISTRY" <<<"$REGISTRY_PASSWORD" ||
    fail "cannot log in to $REGISTRY: the request failed; check the registry, REGISTRY_USERNAME and REGISTRY_PASSWORD"
  # cosign reads the first variable, and skopeo the second.
  export DOCKER_CONFIG=$work REGISTRY_AUTH_FILE=$work/config.json
}

# Checks each build against its own checksums, and only then writes the checksums of the whole release.
merge_builds() {
  local build file architecture expected=("kubesup-$version.tgz")
  mkdir "$files"
  for build in "${builds[@]}"; do
    # Unlike sha256sum --check, the comparison also finds a file that has no checksum.
    (cd "$build" && sha256sum -- * | grep -v ' SHA256SUMS$' | diff SHA256SUMS -) ||
      fail "cannot publish $build: its files do not match its SHA256SUMS; build it again"
    for file in "$build"/kubesup-*; do
      [ ! -e "$files/${file##*/}" ] || cmp "$file" "$files/${file##*/}" ||
        fail "cannot publish ${file##*/}: it differs between the builds; build all architectures from one commit"
      cp "$file" "$files"
    done
  done
  for architecture in "${architectures[@]}"; do
    expected+=("kubesup-$version-"{linux-"$architecture".{oci.tar,tar.gz,cdx.json},darwin-"$architecture".tar.gz})
  done
  for file in "${expected[@]}"; do
    [ -s "$files/$file" ] || fail "cannot publish $version: $file is missing; pass a complete build of each architecture"
  done
  release/index.sh "$files"
}

# Merges the images into one OCI layout, and sets `digest` to the digest of their index.
merge_images() {
  local architecture archive actual
  mkdir "$layout"
  for architecture in "${architectures[@]}"; do
    archive=$files/kubesup-$version-linux-$architecture.oci.tar
    tar -xf "$archive" -C "$layout"
    # The command and the chart use the name that they were built with.
    actual=$(jq -r '.manifests[] | "\(.annotations["io.containerd.image.name"]) for \(.platform.architecture)"' "$layout/index.json")
    [ "$actual" = "$image for $architecture" ] ||
      fail "invalid image ${archive##*/}: expected $image for $architecture, but it is $actual; build it again"
    jq '.manifests[] | del(.annotations)' "$layout/index.json" >>"$work/manifests"
  done
  jq -cs '{schemaVersion: 2, mediaType: "application/vnd.oci.image.index.v1+json", manifests: .}' "$work/manifests" >"$work/index"
  digest=$(digest_of "$work/index")
  cp "$work/index" "$layout/blobs/${digest/://}"
  jq --arg digest "$digest" --argjson size "$(wc -c <"$work/index")" '.manifests = [{mediaType, $digest, $size}]' \
    "$work/index" >"$layout/index.json"
  # A copy verifies every digest.
  copy_image "oci:$layout" "dir:$work/copy" || fail "cannot publish $image: an image archive is corrupt; build it again"
}

# Sets `released` to the GitHub release of this version, if it is published. Its files must then be the same.
check_release() {
  local asset
  gh api --paginate "$releases" --jq ".[] | select(.tag_name == \"v$version\")" >"$work/releases" ||
    fail "cannot list the releases of $GITHUB_REPOSITORY: the request failed; repeat the job"
  released=$(jq 'select(.draft | not)' "$work/releases")
  [ -n "$released" ] || return 0
  asset=$(jq '.assets[] | select(.name == "SHA256SUMS").id' <<<"$released")
  [ -n "$asset" ] ||
    fail "cannot create the release v$version: it exists without SHA256SUMS; delete it, keep the tag, and repeat the job"
  gh api --header 'Accept: application/octet-stream' "$releases/assets/$asset" >"$work/checksums"
  diff "$work/checksums" "$files/SHA256SUMS" ||
    fail "cannot create the release v$version: it is already published with other files; release a new version"
}

# Returns whether the registry has the version's tag. Exits if the tag has another digest, or after any other response.
is_tagged() {
  if ! skopeo inspect --raw "docker://$image" >"$work/tagged" 2>"$work/error"; then
    ! grep -q 'manifest unknown' "$work/error" || return 1
    fail "cannot determine whether $image is published: $(<"$work/error"); check the registry, and repeat the job"
  fi
  [ "$(digest_of "$work/tagged")" = "$digest" ] ||
    fail "cannot tag $digest as $image: it is already published as $(digest_of "$work/tagged"); release a new version"
}

publish_image() {
  # Push by digest before reading the tag, because some registries deny access to a repository that does not exist yet.
  copy_image "oci:$layout" "docker://$name@$digest"
  is_tagged || cosign sign --yes --recursive "$name@$digest"
  cosign verify "$name@$digest" "${signer[@]}"
  # The tag comes last, so it never names an incomplete or unsigned image.
  is_tagged || copy_image "oci:$layout" "docker://$image"
}

publish_files() {
  local draft prerelease=false
  cosign sign-blob --yes --bundle "$files/SHA256SUMS.bundle" "$files/SHA256SUMS"
  cosign verify-blob "$files/SHA256SUMS" --bundle "$files/SHA256SUMS.bundle" "${signer[@]}"
  # gh uploads the files to a draft, which an interruption leaves behind. Keep the drafts of people.
  for draft in $(jq 'select(.draft and .author.login == "github-actions[bot]").id' "$work/releases"); do
    gh api --method DELETE "$releases/$draft"
  done
  [[ $version != *-* ]] || prerelease=true
  printf '%s\n\nThe image is `%s`.\n' "$(release_notes)" "$image@$digest" >"$work/notes"
  gh release create "v$version" --repo "$SOURCE_URL" --verify-tag --title "kubesup $version" \
    --prerelease="$prerelease" --notes-file "$work/notes" "$files"/*
}

{
  for tool in cosign gh jq skopeo; do
    command -v "$tool" >/dev/null || fail "cannot publish: $tool is not in PATH; install it"
  done
  check_settings
  log_in
  merge_builds
  merge_images
  check_release
  publish_image
  [ -n "$released" ] || publish_files
} >&2
echo "$image@$digest"
