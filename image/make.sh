#!/usr/bin/env bash
# Builds two image archives: kubesup only (for COPY --from and init containers), and the demo.
#
# Usage: image/make.sh BINARIES OUT
#   BINARIES  directory that contains the static executables kubesup and examples/demo
#   OUT       output directory
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
binaries=$1 out=$2
target=$(rustc -vV | sed -n 's/^host: //p')
case $target in
  x86_64-*) architecture=amd64 ;;
  aarch64-*) architecture=arm64 ;;
  *) echo "cannot build an image for $target: unsupported architecture" >&2; exit 1 ;;
esac
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)
for program in kubesup examples/demo; do
  # An empty image has no dynamic loader, so a dynamically linked program would fail with "no such file".
  if LC_ALL=C ldd "$binaries/$program" 2>&1 | grep -q '=>'; then
    echo "cannot pack $binaries/$program: it is not static; build it with make build" >&2
    exit 1
  fi
done
mkdir -p "$out"
minimal=$(image/archive.sh "$out/kubesup.tar" "docker.io/library/kubesup:$version" "$architecture" /bin/kubesup \
  bin/kubesup="$binaries/kubesup":0755)
echo "$out/kubesup.tar $minimal"

# The demo's hooks are shell scripts, so its image includes a static shell.
busybox=$(image/busybox.sh)
files=(bin/kubesup="$binaries/kubesup":0755 bin/demo="$binaries/examples/demo":0755 bin/sh="$busybox":0755)
for file in default.toml config hooks; do files+=("demo/$file=examples/demo/$file"); done
demo=$(image/archive.sh "$out/kubesup-demo.tar" "docker.io/library/kubesup-demo:latest" "$architecture" /bin/kubesup "${files[@]}")
echo "$out/kubesup-demo.tar $demo"
