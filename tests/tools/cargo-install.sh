#!/usr/bin/env bash
# Installs one version of a Rust tool into a cache outside the checkout, if it is missing, and prints the path of its binary.
#
#   tests/tools/cargo-install.sh CRATE VERSION
#
# TEST_TOOL_CACHE moves the cache (default: $XDG_CACHE_HOME/kubesup, or ~/.cache/kubesup).
set -euo pipefail
crate=$1 version=$2
root=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/cargo/$crate-$version
# These tools do little work of their own, so an optimized build would only take longer to install.
[ -x "$root/bin/$crate" ] || cargo install --locked --debug --root "$root" --version "=$version" "$crate" >&2
echo "$root/bin/$crate"
