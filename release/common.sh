# shellcheck shell=bash
# Defines the variables and functions that the scripts in release/ share. Source it from the top directory.
# The release workflow also sources it on macOS, so the top-level code must work with Bash 3.2 and the BSD utilities.

version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)
description="A process supervisor that keeps a Pod's configuration up to date"
# shellcheck disable=SC2034 # The sourcing script uses it.
image=${REGISTRY:+$REGISTRY/}${REPOSITORY:-kubesup}:$version
host=$(rustc -vV | sed -n 's/^host: //p')
target=${RUST_TARGET:-$host}
case $target in
  x86_64-*) architecture=amd64 elf_machine=X86-64 ;;
  aarch64-*) architecture=arm64 elf_machine=AArch64 ;;
  *) echo "cannot build an image for $target: unsupported architecture" >&2; exit 1 ;;
esac

# Prints the version of the C library that `make build` links into the binary.
glibc_version() {
  local compiler=cc
  [ "$target" = "$host" ] || compiler=${target/-unknown/}-gcc
  "$compiler" -E -P -include features.h - <<<'__GLIBC__ __GLIBC_MINOR__' | awk 'NF { print $1 "." $2 }'
}

# Packs a directory reproducibly.
pack() { # DIRECTORY ARCHIVE
  tar --format=ustar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX \
    -C "${1%/*}" -c "${1##*/}" | gzip -n >"$2"
}

# Exits if a program is dynamically linked, or is for another architecture than the target.
# An empty image has no dynamic loader, so a dynamically linked program would fail with "no such file".
require_static() { # PROGRAM
  local headers
  command -v readelf >/dev/null || { echo "cannot pack $1: readelf is not in PATH; install binutils" >&2; exit 1; }
  # Unlike ldd, readelf can read the programs of every architecture.
  headers=$(LC_ALL=C readelf --file-header --segments "$1" 2>/dev/null || true)
  if [[ $headers == *Machine:* && $headers != *"$elf_machine"* ]]; then
    echo "cannot pack $1: it is not an $architecture program; build it for $target" >&2
    exit 1
  elif [[ $headers == *INTERP* ]]; then
    echo "cannot pack $1: it is not static; build it with make build" >&2
    exit 1
  fi
}

# Writes the kubesup image, and prints its digest. LICENSES is the output of release/licenses.sh.
pack_kubesup() { # BINARY LICENSES ARCHIVE NAME
  local label labels=() revision
  revision=$(git rev-parse HEAD 2>/dev/null || true)
  for label in title=kubesup "description=$description" "version=$version" licenses=Apache-2.0 \
    "revision=$revision" "source=${SOURCE_URL:-}"; do
    [ -z "${label#*=}" ] || labels+=(--label "org.opencontainers.image.$label")
  done
  release/oci-archive.sh "$3" "$4" "$architecture" /bin/kubesup bin/kubesup="$1":0755 \
    usr/share/doc/kubesup/LICENSE=LICENSE usr/share/doc/kubesup/licenses="$2" "${labels[@]}"
}
