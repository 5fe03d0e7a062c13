#!/usr/bin/env bash
# Writes the files of a release for one architecture. docs/how-to/install.md lists the files.
#
# Usage: release/make.sh [--no-sbom] BINARIES OUT
#   --no-sbom  omit the SBOM, whose generator takes minutes to install
#   BINARIES   directory that contains the static executable kubesup and the generator examples/manual
#   OUT        output directory
#
# The image is named REGISTRY/REPOSITORY:VERSION. By default, REGISTRY is empty and REPOSITORY is kubesup.
# SOURCE_URL is the web address of the source repository.
# RUST_TARGET and TARGET_RUSTC are the target and the compiler of a cross-compiled binary.
set -euo pipefail
export LC_ALL=C
umask 022
sbom=yes
if [ "${1:-}" = --no-sbom ]; then sbom=; shift; fi
[ $# = 2 ] || { echo "usage: release/make.sh [--no-sbom] BINARIES OUT" >&2; exit 64; }
mkdir -p "$2"
binaries=$(realpath "$1") out=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. release/common.sh
require_static "$binaries/kubesup"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=kubesup-$version-linux-$architecture

# The manifests use the short name. containerd finds an imported image only by its fully qualified name.
qualified=$image
if [ -z "${REGISTRY:-}" ]; then
  [[ $image == */* ]] || qualified=library/$image
  qualified=docker.io/$qualified
fi
release/licenses.sh "$work/$prefix/licenses"
digest=$(pack_kubesup "$binaries/kubesup" "$work/$prefix/licenses" "$out/$prefix.oci.tar" "$qualified")
echo "$image $digest"

install -D -m 755 "$binaries/kubesup" "$work/$prefix/kubesup"
cp LICENSE README.md CHANGELOG.md "$work/$prefix"
"$binaries/examples/manual" "$work/$prefix"
pack "$work/$prefix" "$out/$prefix.tar.gz"

# A packaged chart is a tar archive of the chart. Unlike `helm package`, tar produces the same bytes on each run.
cp -rL manifests/helm "$work/kubesup"
grep -qF "kubesup:$version" "$work/kubesup/values.yaml" || {
  echo "cannot set the image in values.yaml: it does not name kubesup:$version; update the version in manifests/" >&2
  exit 1
}
sed -i "s|kubesup:${version//./\\.}|$image|g" "$work/kubesup/values.yaml"
sed -i -E "s/^(version|appVersion): .*/\1: $version/" "$work/kubesup/Chart.yaml"
pack "$work/kubesup" "$out/kubesup-$version.tgz"

[ -z "$sbom" ] || release/cyclonedx.sh >"$out/$prefix.cdx.json"
release/index.sh "$out"
