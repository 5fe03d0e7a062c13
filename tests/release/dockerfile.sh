#!/usr/bin/env bash
# Runs the Docker commands of docs/how-to/install.md with buildah, and a substitute for the Rust image. Writes both
# images and their programs to OUT, for tests/node/run.sh. Requires root.
#
#   tests/release/dockerfile.sh OUT
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../node/readme/pages.sh"
if [ $# = 1 ]; then
  "$here/install.sh" buildah:buildah mmdebstrap:mmdebstrap
  mkdir -p "$1/examples"
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  # The namespaces remove all mounts and processes, even after an interruption.
  TMPDIR=$work unshare --mount-proc --pid --kill-child "$0" "$(realpath "$1")" "$work"
  exit
fi
out=$1 work=$2
suite=Dockerfile
diagnose() { buildah images; }
buildah() { command buildah --root "$work/storage" --runroot "$work/run" --storage-driver overlay "$@"; }
cd "$root"
# apt downloads as another user.
chmod 755 "$work"
# overlayfs cannot store the layers of another overlayfs.
if [ "$(stat -f -c %T "$work")" = overlayfs ]; then mount -t tmpfs tmpfs "$work"; fi

# The substitute has a subset of the official image: four packages, and the components of rustup's minimal profile.
create_base_image() {
  local cache=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/rootfs
  local packages=ca-certificates,gcc,libc6-dev,make release debian sysroot host container files
  release=$(sed -n 's/^ARG RUST_IMAGE=.*-//p' Dockerfile)
  debian=$cache/$release-$packages.tar
  sysroot=$(rustc --print sysroot) host=$(rustc --print host-tuple)
  sed 's/^[a-z]*://' "$sysroot"/lib/rustlib/manifest-{rustc,cargo,rust-std}-"$host" >"$work/toolchain" ||
    fail "cannot list the files of the toolchain in $sysroot; install Rust with rustup"
  if [ ! -e "$debian" ]; then
    echo "installing Debian $release for the base image (first run only)" >&2
    mkdir -p "$cache"
    mmdebstrap --variant=apt --format=tar --include="$packages" "$release" "$debian.part"
    mv "$debian.part" "$debian"
  fi
  container=$(buildah from scratch)
  files=$(buildah mount "$container")
  tar -xf "$debian" -C "$files"
  tar -c -C "$sysroot" --files-from "$work/toolchain" | tar -x -C "$files/usr/local"
  # The build downloads crates, so it must trust the same authorities as this machine.
  cp /etc/ssl/certs/ca-certificates.crt "$files/etc/ssl/certs"
  buildah config --env CARGO_HOME=/usr/local/cargo --env PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
  buildah commit --quiet --rm "$container" rust-substitute
}
create_base_image

commands=$(sed -n '/^## Build with Docker/,/^## /p' docs/how-to/install.md)
while read -ru 3 -a arguments; do
  buildah build --layers --isolation chroot --pull-never --build-arg RUST_IMAGE=rust-substitute "${arguments[@]}" 2>&1 |
    tee -a "$work/log"
done 3< <(sed -n 's/ --pull / /; s/^docker build //p' <<<"$commands")
[ "$(grep -c 'Finished .release. profile' "$work/log")" = 1 ] || fail "expected the two commands to compile kubesup once"
pass "the documented commands build both images, and compile once"

# Like kind, give the images the names that the kubelet looks for.
read -r minimal demo < <(sed -n 's/^kind load docker-image //p' <<<"$commands") || fail "the page does not load the images"
buildah push --quiet "$minimal" "oci-archive:$out/kubesup.tar:docker.io/library/$minimal"
buildah push --quiet "$demo" "oci-archive:$out/kubesup-demo.tar:docker.io/library/$demo:latest"

files=$(buildah mount "$(buildah from --pull-never "$minimal")")
for license in LICENSE licenses/{README,glibc/LGPL-2.1,rust/MIT.txt,'ring-*/LICENSE'}; do
  compgen -G "$files/usr/share/doc/kubesup/$license" >/dev/null || fail "the image $minimal lacks $license"
done
pass "the image has the license notices"
install "$files/bin/kubesup" "$out"
install "$(buildah mount "$(buildah from --pull-never "$demo")")/bin/demo" "$out/examples"
