#!/usr/bin/env bash
# Compiles and caches one program of the newest supported Kubernetes, and prints its path. Called by ../install.py.
#
#   tests/tools/kubernetes/build.sh PROGRAM
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
program=$1
component=k8s.io/component-base/version
name=kubernetes directory=$here module=k8s.io/kubernetes package=k8s.io/kubernetes/cmd/$program
variables="$component.gitVersion=VERSION $component.gitMajor=1 $component.gitMinor=MINOR"
# The clients have separate modules, so that a change to their dependencies does not rebuild the control plane.
case $program in
  etcd) package=go.etcd.io/etcd/server/v3 ;;
  kubectl) name=kubectl directory=$here/kubectl ;;
  helm) name=helm directory=$here/helm module=helm.sh/helm/v3 package=helm.sh/helm/v3/cmd/helm variables= ;;
esac
cache=$("$here/../go-build.sh" "$name" "$directory" "$module" "$variables" \
  "set KUBEBUILDER_ASSETS to a directory that contains $program" "$program=$package")
echo "$cache/$program"
