#!/usr/bin/env bash
# Prints the path of a development tool. Uses the tool from PATH, or installs it into a cache outside the checkout: from
# conda-forge if micromamba is available, and otherwise from source.
#
#   tests/tools/tool.sh actionlint|cargo-deny|lychee|mdbook
#
# KUBESUP_CACHE moves the cache (default: $XDG_CACHE_HOME/kubesup, or ~/.cache/kubesup).
set -euo pipefail
tool=$1
case $tool in
  actionlint) version=1.7.12 ;;
  cargo-deny) version=0.19.0 ;;
  lychee) version=0.23.0 ;;
  mdbook) version=0.5.2 ;;
  *) echo "cannot install $tool: tests/tools/tool.sh has no version for it" >&2; exit 1 ;;
esac
command -v "$tool" && exit 0
root=${KUBESUP_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set KUBESUP_CACHE}/.cache}/kubesup}/tools/$tool-$version
if [ ! -x "$root/bin/$tool" ] && command -v micromamba >/dev/null; then
  # conda-forge lacks some packages for Arm, so continue after a failure.
  micromamba create --quiet --yes --prefix "$root" --channel conda-forge "$tool=$version" >&2 || rm -rf "$root"
fi
if [ ! -x "$root/bin/$tool" ]; then
  [ "$tool" = actionlint ] || exec "$(dirname "${BASH_SOURCE[0]}")/cargo-install.sh" "$tool" "$version"
  command -v go >/dev/null || { echo "cannot install actionlint: install micromamba or Go, or add actionlint to PATH" >&2; exit 1; }
  GOBIN=$root/bin go install "github.com/rhysd/actionlint/cmd/actionlint@v$version" >&2
fi
echo "$root/bin/$tool"
