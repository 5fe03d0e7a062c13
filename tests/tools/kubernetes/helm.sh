#!/usr/bin/env bash
# Builds and caches helm for the tests, and prints its path. Like kubectl, helm has a separate Go module.
#
# Set HELM to an existing executable to skip the build.
set -euo pipefail

if [ -n "${HELM:-}" ]; then
  command -v "$HELM" || { echo "HELM=$HELM is not an executable; unset it to build from source" >&2; exit 1; }
  exit 0
fi
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cache=$("$here/../go-build.sh" helm "$here/helm" helm.sh/helm/v3 "" "set HELM to the path of a helm executable" helm=helm.sh/helm/v3/cmd/helm)
echo "$cache/helm"
