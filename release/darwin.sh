#!/usr/bin/env bash
# Adds the macOS archive to a release. Copies the Linux archive, and replaces its binary and its license notices.
#
# Usage: release/darwin.sh BINARY DIRECTORY
#   BINARY     macOS executable for this machine's architecture
#   DIRECTORY  output directory of release/make.sh
#
# The script runs on Linux. As in release/make.sh, SOURCE_URL is the web address of the source repository.
set -euo pipefail
export LC_ALL=C
umask 022
[ $# = 2 ] || { echo "usage: release/darwin.sh BINARY DIRECTORY" >&2; exit 64; }
binary=$(realpath "$1") out=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. release/common.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=kubesup-$version-darwin-$architecture

mkdir "$work/$prefix"
tar -xf "$out/kubesup-$version-linux-$architecture.tar.gz" -C "$work/$prefix" --strip-components=1
install -m 755 "$binary" "$work/$prefix/kubesup"
rm -r "$work/$prefix/licenses"
release/licenses.sh "$work/$prefix/licenses" "${target%%-*}-apple-darwin"
pack "$work/$prefix" "$out/$prefix.tar.gz"
release/index.sh "$out"
