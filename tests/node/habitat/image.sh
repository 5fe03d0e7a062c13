#!/usr/bin/env bash
# Builds an image with the layout of `hab pkg export container`, and prints the path of its archive.
#
#   tests/node/habitat/image.sh proxy|database OUTPUT_DIRECTORY
#
# The image runs as root and has the user hab. /hab/pkgs contains the package and its dependencies, and /bin contains
# only links. Unlike in Habitat, the shared libraries stay where Debian's programs expect them.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
release=$here/../../../release
name=$1 archive=$2/habitat-$1.tar
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
image=$work/image

# Creates the package of a dependency, and prints the path of its bin directory in the image.
create_dependency() { # ORIGIN
  local ident
  ident=$(grep "^$1/" "$here/$name/DEPS")
  mkdir -p "$image/hab/pkgs/$ident/bin"
  echo "$ident" >"$image/hab/pkgs/$ident/IDENT"
  echo "/hab/pkgs/$ident/bin" | tee "$image/hab/pkgs/$ident/"{PATH,RUNTIME_PATH}
}

if [ "$name" = proxy ]; then
  debian=$("$here/../rootfs.sh" haproxy SIGTERM /usr/sbin/haproxy haproxy)
  programs=(/usr/sbin/haproxy)
else
  debian=$("$here/../rootfs.sh" redis SIGTERM /usr/bin/redis-server redis-server)
  programs=(/usr/bin/redis-server /usr/bin/redis-cli)
fi
mkdir -p "$work/debian" "$image"/{bin,etc}
layer=$(tar -xOf "$debian" manifest.json | sed 's/.*"Layers":\["\([^"]*\)".*/\1/')
tar -xOf "$debian" "$layer" | tar -xzC "$work/debian"

bin=$(create_dependency debian)
for program in "${programs[@]}"; do
  install "$work/debian$program" "$image$bin"
  libraries=$(chroot "$work/debian" env LD_TRACE_LOADED_OBJECTS=1 "$program" | grep -o '/[^ ]*')
  xargs chroot "$work/debian" cp --dereference --parents --target-directory=/tmp <<<"$libraries"
done
cp -r "$work/debian/tmp/." "$image"

bin=$(create_dependency core)
install "$("$release/busybox.sh")" "$image$bin/busybox"
for applet in awk httpd mkdir ps sh; do
  ln -s busybox "$image$bin/$applet"
  ln -s "$bin/$applet" "$image/bin"
done

printf 'root:x:0:0::/:/bin/sh\nhab:x:42:42::/:/bin/sh\n' >"$image/etc/passwd"
printf 'root:x:0:\nhab:x:42:hab\n' >"$image/etc/group"
package=$image/hab/pkgs/$(cat "$here/$name/IDENT")
mkdir -p "$(dirname "$package")"
# Habitat's build makes neither the hooks nor `run` executable.
cp -r --no-preserve=mode "$here/$name" "$package"

parts=()
for part in "$image"/*; do parts+=("$(basename "$part")=$part"); done
OCI_GZIP_LEVEL=1 "$release/oci-archive.sh" "$archive" "docker.io/acme/$name:node" "$(dpkg --print-architecture)" /bin/sh --user 0 "${parts[@]}" >/dev/null
echo "$archive"
