#!/usr/bin/env bash
# Builds and caches an image archive from Debian packages, and prints its path. The image does not contain kubesup.
#
#   tests/node/rootfs.sh NAME STOP_SIGNAL ENTRYPOINT PACKAGE...
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
name=$1 stop=$2 entrypoint=$3
shift 3
base=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/rootfs
key=$name-$({ echo "$stop $entrypoint $*"; cat "$here/rootfs.sh" "$here/../../release/oci-archive.sh"; } | sha256sum | cut -c1-12)
archive=$base/$key.tar
if [ ! -e "$archive" ]; then
  mkdir -p "$base"
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  mkdir -p "$work"/{debs/partial,root/etc,root/run,root/tmp}
  # An empty dpkg status file makes apt download all dependencies. apt locks the directory of that file, so each build
  # needs its own.
  : >"$work/status"
  apt-get install -y -qq --no-install-recommends --download-only -o Dir::State::status="$work/status" -o Dir::Cache::archives="$work/debs" \
    -o APT::Sandbox::User=root "$@" dash coreutils >&2
  for package in "$work"/debs/*.deb; do dpkg-deb -x "$package" "$work/root"; done
  ln -sf dash "$work/root/bin/sh"
  printf 'root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n' >"$work/root/etc/passwd"
  printf 'root:x:0:\nnogroup:x:65534:\n' >"$work/root/etc/group"
  rm -rf "$work"/root/usr/share/{doc,man,locale,info,lintian}
  parts=()
  # An image with BusyBox replaces an Alpine image, which has this link and this PATH.
  if [ -e "$work/root/bin/busybox" ]; then
    ln -s busybox "$work/root/bin/nslookup"
    parts+=(--env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin)
  fi
  for part in "$work"/root/*; do parts+=("$(basename "$part")=$part"); done
  OCI_GZIP_LEVEL=1 "$here/../../release/oci-archive.sh" "$archive" "docker.io/library/$name:node" "$(dpkg --print-architecture)" "$entrypoint" --stop-signal "$stop" "${parts[@]}" >&2
fi
echo "$archive"
