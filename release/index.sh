#!/usr/bin/env bash
# Writes the krew manifest and the checksums for the files in a release directory. Run it again after you merge the
# directories of several architectures.
#
# Usage: release/index.sh DIRECTORY
#
# SOURCE_URL is the web address of the source repository. Without it, krew can install only from a local archive.
set -euo pipefail
export LC_ALL=C
out=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. release/common.sh
cd "$out"
url=${SOURCE_URL:-https://unpublished.invalid}

cat >krew.yaml <<MANIFEST
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: kubesup
spec:
  version: v$version
  homepage: $url
  shortDescription: Inspect workloads that run under kubesup
  description: |
    Shows the status and history of Pods that run under the kubesup process
    supervisor, validates manifests, and previews configuration changes.
  platforms:
MANIFEST
for archive in kubesup-"$version"-*.tar.gz; do
  directory=${archive%.tar.gz}
  platform=${directory#"kubesup-$version-"}
  checksum=$(sha256sum "$archive")
  cat >>krew.yaml <<PLATFORM
    - selector:
        matchLabels: {os: ${platform%-*}, arch: ${platform#*-}}
      uri: $url/releases/download/v$version/$archive
      sha256: ${checksum%% *}
      files:
        - {from: $directory/kubesup, to: .}
        - {from: $directory/LICENSE, to: .}
        - {from: $directory/licenses, to: .}
      bin: kubesup
PLATFORM
done

rm -f SHA256SUMS
checksums=$(sha256sum -- *)
echo "$checksums" | tee SHA256SUMS
