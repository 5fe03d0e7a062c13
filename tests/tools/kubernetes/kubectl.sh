#!/usr/bin/env bash
# Builds and caches kubectl for the tests, and prints its path. kubectl has a separate Go module, so that a change to its
# additional dependencies does not rebuild the control plane.
#
# Set KUBECTL to an existing executable to skip the build.
set -euo pipefail

if [ -n "${KUBECTL:-}" ]; then
  command -v "$KUBECTL" || { echo "KUBECTL=$KUBECTL is not an executable; unset it to build from source" >&2; exit 1; }
  exit 0
fi
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
component=k8s.io/component-base/version
cache=$("$here/../go-build.sh" kubectl "$here/kubectl" k8s.io/kubernetes \
  "$component.gitVersion=VERSION $component.gitMajor=1 $component.gitMinor=MINOR" "set KUBECTL to the path of a kubectl executable" kubectl=k8s.io/kubernetes/cmd/kubectl)
echo "$cache/kubectl"
