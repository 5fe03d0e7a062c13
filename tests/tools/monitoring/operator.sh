#!/usr/bin/env bash
# Extracts the Prometheus Operator's CustomResourceDefinitions from its Go module, and prints their directory.
#
# TEST_TOOL_CACHE overrides the cache directory, as in tests/tools/go-build.sh.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
module=github.com/prometheus-operator/prometheus-operator
version=$(awk -v module="$module" '$1 == "require" && $2 == module { print $3; exit }' "$here/operator/go.mod")
[ -n "$version" ] || { echo "cannot download the Prometheus Operator's CRDs: $here/operator/go.mod does not require $module" >&2; exit 1; }
key=prometheus-operator-$version-$(cat "$here/operator/go.sum" "${BASH_SOURCE[0]}" | sha256sum | cut -c1-12)
cache=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/go/$key
mkdir -p "$cache"
# Serialize concurrent test runs.
exec 9>"$cache/.lock"
flock 9
if [ ! -d "$cache/kinds" ]; then
  command -v go >/dev/null || {
    echo "cannot download the Prometheus Operator's CRDs for the tests: the program 'go' is not in PATH; install Go" >&2
    exit 1
  }
  cd "$here/operator"
  go mod download "$module" >&2
  module_dir=$(go list -m -f '{{.Dir}}' "$module")
  rm -rf "$cache/part"
  mkdir "$cache/part"
  for kind in podmonitors prometheusrules; do
    install -m 644 "$module_dir/example/prometheus-operator-crd/monitoring.coreos.com_$kind.yaml" "$cache/part/$kind.yaml"
  done
  mv "$cache/part" "$cache/kinds"
fi
echo "$cache/kinds"
