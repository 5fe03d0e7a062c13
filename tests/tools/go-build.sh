#!/usr/bin/env bash
# Builds and caches executables from a Go module for the tests, and prints their directory.
#
#   tests/tools/go-build.sh NAME DIRECTORY MODULE VARIABLES ALTERNATIVE PROGRAM=PACKAGE...
#
# NAME identifies the build in the cache and in messages. DIRECTORY contains the go.mod and go.sum that pin MODULE.
# VARIABLES are linker variables (`package.name=value`), in which VERSION and MINOR expand to the version of MODULE.
# ALTERNATIVE is the suggestion to print if Go is missing or too old.
#
# TEST_TOOL_CACHE overrides the cache directory (default: $XDG_CACHE_HOME/kubesup or ~/.cache/kubesup).
set -euo pipefail

name=$1 dir=$2 module=$3 variables=$4 alternative=$5
shift 5
version=$(awk -v module="$module" '$2 == "=>" { next } $1 == module { print $2; exit } $1 == "require" && $2 == module { print $3; exit }' "$dir/go.mod")
[ -n "$version" ] || { echo "cannot build $name for the tests: $dir/go.mod does not require $module" >&2; exit 1; }
# The cache key covers every build input and is independent of the checkout's location.
key=$name-$version-$({ cat "$dir/go.sum" "${BASH_SOURCE[0]}"; echo "$variables"; } | sha256sum | cut -c1-12)
cache=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/go/$key
mkdir -p "$cache"

missing=()
for pair in "$@"; do
  [ -x "$cache/${pair%%=*}" ] || missing+=("$pair")
done
if [ ${#missing[@]} -gt 0 ]; then
  need=$(awk '$1 == "go" { print $2; exit }' "$dir/go.mod")
  names=$(printf '%s ' "${missing[@]%%=*}")
  if ! command -v go >/dev/null; then
    echo "cannot build ${names% } for the tests: the program 'go' is not in PATH; install Go $need or newer, or $alternative" >&2
    exit 1
  fi
  have=$(go env GOVERSION | sed 's/^go//')
  if [ "$(printf '%s\n%s\n' "$need" "$have" | sort -V | head -1)" != "$need" ]; then
    echo "cannot build ${names% } for the tests: Go $have is older than the $need that $dir/go.mod needs; install a newer Go, or $alternative" >&2
    exit 1
  fi
  flags="-s -w"
  for variable in $variables; do
    variable=${variable//VERSION/$version}
    flags+=" -X ${variable//MINOR/$(cut -d. -f2 <<<"$version")}"
  done
  # Serialize concurrent test runs.
  exec 9>"$cache/.lock"
  flock 9
  for pair in "${missing[@]}"; do
    program=${pair%%=*}
    [ -x "$cache/$program" ] && continue
    echo "building $program ($name $version) for the first time, which takes several minutes" >&2
    # Inlining and debug information take much of the build time, and the tests need neither.
    (cd "$dir" && CGO_ENABLED=0 GOFLAGS='-mod=readonly -trimpath -buildvcs=false' \
      go build -gcflags='all=-l -dwarf=false' -ldflags "$flags" -o "$cache/$program.part" "${pair#*=}") >&2
    mv "$cache/$program.part" "$cache/$program"
  done
fi
echo "$cache"
