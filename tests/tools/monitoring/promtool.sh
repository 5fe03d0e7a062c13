#!/usr/bin/env bash
# Builds and caches promtool for the tests, and prints its path. A build tag omits the cloud service discovery plugins,
# which halves the build time. tests/tools/go-build.sh does not support build tags.
#
# Set PROMTOOL to an existing executable to skip the build. KUBESUP_CACHE overrides the cache directory.
set -euo pipefail

if [ -n "${PROMTOOL:-}" ]; then
  command -v "$PROMTOOL" || { echo "PROMTOOL=$PROMTOOL is not an executable; unset it to build from source" >&2; exit 1; }
  exit 0
fi
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
version=$(awk '$2 == "github.com/prometheus/prometheus" { print $3; exit }' "$here/promtool/go.mod")
key=promtool-$version-$(cat "$here/promtool/go.sum" "${BASH_SOURCE[0]}" | sha256sum | cut -c1-12)
cache=${KUBESUP_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set KUBESUP_CACHE}/.cache}/kubesup}/go/$key
mkdir -p "$cache"
# Serialize concurrent test runs.
exec 9>"$cache/.lock"
flock 9
if [ ! -x "$cache/promtool" ]; then
  command -v go >/dev/null || {
    echo "cannot build promtool for the tests: the program 'go' is not in PATH; install Go, or set PROMTOOL to the path of a promtool executable" >&2
    exit 1
  }
  echo "building promtool $version for the first time, which takes several minutes" >&2
  (cd "$here/promtool" && CGO_ENABLED=0 GOFLAGS='-mod=readonly -trimpath -buildvcs=false' \
    go build -tags remove_all_sd -ldflags '-s -w' -o "$cache/promtool.part" github.com/prometheus/prometheus/cmd/promtool) >&2
  mv "$cache/promtool.part" "$cache/promtool"
fi
echo "$cache/promtool"
