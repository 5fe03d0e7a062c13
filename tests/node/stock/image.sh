#!/usr/bin/env bash
# Builds and caches an OCI archive with Debian's program in the layout of its official image, and prints its path.
# Requires root.
#
#   tests/node/stock/image.sh NAME
#
# images/NAME/config.json is the image's configuration, and images/NAME/build.sh creates its files. The tag is `latest`,
# unless NAME ends in .TAG, and build.sh can set `repository`.
# The script cannot use release/oci-archive.sh, which discards owners and modes.
# shellcheck disable=SC2329 # build.sh calls the functions.
set -euo pipefail
umask 022
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
name=$1 source=$here/images/$1
[ -d "$source" ] || { echo "invalid image \"$name\": expected a directory in $here/images" >&2; exit 1; }
base=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/rootfs
# An image can build on the files of another.
archive=$base/stock-$name-$(cat "$here/image.sh" "$here"/images/*/* | sha256sum | cut -c1-12).tar
[ ! -e "$archive" ] || { echo "$archive"; exit 0; }

# Creates a Debian system in the current directory.
unpack() { # PACKAGE...
  local package
  mkdir -p "$work/debs/partial" etc root run usr/{bin,sbin,lib,lib64,local/bin,local/etc} var/log
  ln -s usr/{bin,sbin,lib,lib64} .
  ln -s /run var/run
  install -d -m 1777 tmp var/tmp
  # An empty dpkg status file makes apt download all dependencies.
  : >"$work/status"
  apt-get install -y -qq --no-install-recommends --download-only -o Dir::State::status="$work/status" \
    -o Dir::Cache::archives="$work/debs" -o APT::Sandbox::User=root "$@" dash coreutils
  # Only the packages' installation scripts need these large dependencies.
  rm -f "$work"/debs/{perl,libperl,dpkg,debconf,passwd}*
  for package in "$work"/debs/*.deb; do dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink; done
  rm -rf usr/share/{doc,man,locale,info,lintian} usr/lib/*/gconv
  ln -sf dash bin/sh
  add_user root 0 /root
  add_user www-data 33 /var/www
  echo nobody:x:65534:65534::/nonexistent:/bin/false >>etc/passwd
  echo nogroup:x:65534: >>etc/group
}
add_user() { # NAME ID HOME
  echo "$1:x:$2:$2::$3:/bin/false" >>etc/passwd
  echo "$1:x:$2:" >>etc/group
}
# Stores standard input as a blob, and sets `digest` and the fields of its `descriptor`.
store() { # MEDIA_TYPE
  cat >blob
  digest=sha256:$(openssl dgst -sha256 -r blob | cut -d' ' -f1)
  descriptor=$(printf '"mediaType":"application/vnd.oci.image.%s","digest":"%s","size":%s' "$1" "$digest" "$(stat -c %s blob)")
  mv blob "blobs/${digest/://}"
}

mkdir -p "$base"
work=$(mktemp -d "$base/build.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{root,blobs/sha256}
cd "$work/root"
IFS=. read -r repository tag <<<"library/$name"
# shellcheck source=/dev/null
. "$source/build.sh" >&2
cd "$work"

# Compression would take longer than the rest of the build.
tar --numeric-owner -C root -cf layer.tar .
store layer.v1.tar <layer.tar
layer=$descriptor
store config.v1+json <<JSON
{"architecture":"$(dpkg --print-architecture)","os":"linux","created":"1970-01-01T00:00:00Z",
 "config":$(cat "$source/config.json"),"rootfs":{"type":"layers","diff_ids":["$digest"]}}
JSON
store manifest.v1+json <<JSON
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":{$descriptor},"layers":[{$layer}]}
JSON
reference=docker.io/$repository:${tag:-latest}
cat >index.json <<JSON
{"schemaVersion":2,"manifests":[{$descriptor,
 "annotations":{"io.containerd.image.name":"$reference","org.opencontainers.image.ref.name":"$reference"}}]}
JSON
echo '{"imageLayoutVersion":"1.0.0"}' >oci-layout
tar -cf archive.tar index.json oci-layout blobs
mv archive.tar "$archive"
echo "$archive"
