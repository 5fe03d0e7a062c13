#!/usr/bin/env bash
# Builds and caches containerd, its shim and ctr, and prints their directory. A separate Go module pins a minor version
# with long-term support. Debian 12's containerd 1.6 is too old for Kubernetes, and image volumes require 2.1.
# runc comes from the distribution.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
module=github.com/containerd/containerd/v2
exec "$here/../tools/go-build.sh" containerd "$here/containerd" $module "$module/version.Version=VERSION" "skip the node tests" \
  containerd=$module/cmd/containerd containerd-shim-runc-v2=$module/cmd/containerd-shim-runc-v2 ctr=$module/cmd/ctr
