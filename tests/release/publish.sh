#!/usr/bin/env bash
# Builds a release for both architectures as the workflow does, and tests release/publish.sh on a node. Requires root.
#
#   tests/release/publish.sh PROFILE
#
# The scripts of the release workflow run with its versions of cosign, gh and skopeo. They publish to a real registry on
# the node's loopback interface, with TLS and a password. The tests pass invalid files, inject registry errors, kill
# release/publish.sh at eight requests, and try to replace a published version. They then verify and install the release
# with the commands of the installation page. The node pulls the image for the README's project and for the chart.
#
# There are three substitutes: a test key and certificate for Sigstore, a small model for GitHub's API, and a text file
# for the macOS binaries. The script deletes target/artifacts.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
profile=$1
# These are the placeholders of docs/how-to/install.md, so its commands run as written.
export REGISTRY=registry.example REPOSITORY=me/kubesup GITHUB_SERVER_URL=https://github.com GITHUB_REPOSITORY=OWNER/kubesup
export SOURCE_URL=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work"/{bin,builds}

tests/node/install.sh git:git jq:jq
tests/tools/install.py cosign gh skopeo helm kubectl krew | xargs -d '\n' ln -st "$work/bin"
mv "$work"/bin/{krew,kubectl-krew}
programs=$(tests/tools/programs.sh docker-registry)
ln -s "$programs/docker-registry" "$work/bin"
# `kubesup init` prefers these tools, but a daemon on the machine cannot reach the node's registry.
for tool in docker podman; do ln -s /bin/false "$work/bin/$tool"; done
nginx=$(tests/node/stock/image.sh nginx)

echo "A placeholder, because only a Mac can link the command for macOS." >"$work/macos"
build() { # ARCHITECTURE [WRAPPER]
  "${@:2}" make --no-print-directory release PROFILE="$profile"
  mv target/artifacts "$work/builds/release-$1"
  "${@:2}" release/darwin.sh "$work/macos" "$work/builds/release-$1"
}
build arm64 tests/release/cross.sh
build amd64
PATH=$work/bin:$PATH tests/node/node.sh tests/release/publish/tests.sh "$work/builds" "$nginx"
