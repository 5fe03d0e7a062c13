#!/usr/bin/env bash
# Lists all missing build and test tools, with installation instructions. Does not install the tools.
set -uo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
missing=()

need() { # PROGRAM INSTRUCTIONS
  command -v "$1" >/dev/null || missing+=("$1: $2")
}
need cargo "install Rust with rustup or from your distribution (see rust-version in Cargo.toml for the minimum version)"
need cc "install a C compiler (Debian: apt-get install gcc libc6-dev)"
if [ -z "${KUBEBUILDER_ASSETS:-}" ]; then
  go=$(awk '$1 == "go" { print $2; exit }' "$here/go.mod")
  need go "install Go $go or newer to build the Kubernetes control plane for the tests, or set KUBEBUILDER_ASSETS to a directory with etcd and kube-apiserver"
fi
if [ ${#missing[@]} -gt 0 ]; then
  echo "cannot build and test because these tools are missing:" >&2
  printf '  %s\n' "${missing[@]}" >&2
  exit 1
fi
