#!/usr/bin/env bash
# Collects the license notices of the third-party code in the binary: the crates, the Rust standard library and, on
# Linux, the C library. Writes one directory for each component, and an index.
#
# Usage: release/licenses.sh OUT [TARGET]
#   TARGET  Rust target of the binary [default: RUST_TARGET, or this machine's target]
set -euo pipefail
export LC_ALL=C
mkdir -p "$1"
out=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. release/common.sh
target=${2:-$target}
rustc=${TARGET_RUSTC:-rustc}
docs=$("$rustc" --print sysroot)/share/doc

# Copies the paths that exist, because each distribution has its own locations.
copy_existing() { # COMPONENT PATH...
  local directory=$out/$1 path
  shift
  for path in "$@"; do
    [ -e "$path" ] || continue
    mkdir -p "$directory"
    cp -rL "$path" "$directory"
  done
  [ -d "$directory" ] || { echo "cannot find the license of ${directory##*/}: none of these paths exists: $*" >&2; exit 1; }
}

cat >"$out/README" <<TEXT
kubesup contains the following third-party code. Each directory has the license files that a component ships. A component
without a directory ships none, and the standard text of its license is in the directory "rust".

TEXT
if [[ $target == *-linux-gnu ]]; then
  glibc=$(glibc_version)
  cat >>"$out/README" <<TEXT
The GNU C Library is linked statically. To link kubesup with another version of it, run "make build" in the kubesup source.
The source of the library is available from the GNU project, and from the distribution that built this binary.

glibc $glibc: LGPL-2.1-or-later
TEXT
  copy_existing glibc /usr/share/doc/libc6/copyright /usr/share/common-licenses/LGPL-2.1 /usr/share/licenses/glibc
fi
echo "rust $("$rustc" -V | cut -d' ' -f2): MIT OR Apache-2.0" >>"$out/README"
copy_existing rust "$docs"/rust/COPYRIGHT-library.html "$docs"/rust/licenses/{Apache-2.0,MIT}.txt /usr/share/licenses/rust \
  "$docs"/libstd-rust*-dev/copyright

# Procedural macros and build scripts run in the compiler, so they are not in the binary.
crates=$(cargo tree --locked --quiet --package kubesup --target "$target" --edges normal,no-proc-macro --prefix none \
  --format '{p} {l}' | sed '/^$/d; /^kubesup/d; s/ (\*)$//' | sort -u)
sources=$(cargo metadata --locked --quiet --format-version 1 --filter-platform "$target" |
  grep -o '"manifest_path":"[^"]*"' | sed 's/^"manifest_path":"//; s|/Cargo.toml"$||')
while read -r name release license; do
  crate=$name-${release#v}
  echo "$name ${release#v}: $license" >>"$out/README"
  source=$(awk -F/ -v crate="$crate" '$NF == crate' <<<"$sources")
  [ -n "$source" ] || { echo "cannot collect the license of $crate: cargo metadata does not list its source" >&2; exit 1; }
  (cd "$source" && find . -type f -regextype posix-extended -iregex '.*/((un)?licen[cs]e|copying|copyright|notice)[^/]*' \
    ! -name '*.rs' -exec install -D -m 644 {} "$out/$crate/{}" \;)
done <<<"$crates"
