#!/usr/bin/env bash
# Builds and caches Kubernetes executables for the tests, and prints their directory.
#
#   tests/tools/kubernetes/build.sh [PROGRAM...]     default: etcd kube-apiserver
#
# Set KUBESUP_TEST_KUBERNETES to an older minor version, such as 1.34, to build the module in that subdirectory.
# Set KUBEBUILDER_ASSETS to a directory with the executables to skip the build.
set -euo pipefail

programs=("$@")
[ ${#programs[@]} -gt 0 ] || programs=(etcd kube-apiserver)

if [ -n "${KUBEBUILDER_ASSETS:-}" ]; then
  for program in "${programs[@]}"; do
    [ -x "$KUBEBUILDER_ASSETS/$program" ] || {
      echo "KUBEBUILDER_ASSETS=$KUBEBUILDER_ASSETS does not contain the executable $program; unset it to build from source" >&2
      exit 1
    }
  done
  echo "$KUBEBUILDER_ASSETS"
  exit 0
fi

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
module=$here/${KUBESUP_TEST_KUBERNETES:-}
[ -e "$module/go.mod" ] || { echo "cannot build Kubernetes $KUBESUP_TEST_KUBERNETES for the tests: $module/go.mod does not exist" >&2; exit 1; }
pairs=()
for program in "${programs[@]}"; do
  case $program in
    etcd) pairs+=(etcd=go.etcd.io/etcd/server/v3) ;;
    *) pairs+=("$program=k8s.io/kubernetes/cmd/$program") ;;
  esac
done
component=k8s.io/component-base/version
exec "$here/../go-build.sh" kubernetes "$module" k8s.io/kubernetes "$component.gitVersion=VERSION $component.gitMajor=1 $component.gitMinor=MINOR" \
  "set KUBEBUILDER_ASSETS to a directory that contains: ${programs[*]}" "${pairs[@]}"
