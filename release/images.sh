#!/usr/bin/env bash
# Builds two image archives: kubesup only (for COPY --from and init containers), and the demo.
#
# Usage: release/images.sh BINARIES OUT
#   BINARIES  directory that contains the static executables kubesup and examples/demo
#   OUT       output directory
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
binaries=$1 out=$2
. release/common.sh
require_static "$binaries/kubesup"
require_static "$binaries/examples/demo"
licenses=$(mktemp -d)
trap 'rm -rf "$licenses"' EXIT
release/licenses.sh "$licenses"
minimal=$(pack_kubesup "$binaries/kubesup" "$licenses" "$out/kubesup.tar" "docker.io/library/kubesup:$version")
echo "$out/kubesup.tar $minimal"

# The demo's hooks are shell scripts, so its image includes a static shell.
busybox=$(release/busybox.sh)
require_static "$busybox"
files=(bin/kubesup="$binaries/kubesup":0755 bin/demo="$binaries/examples/demo":0755 bin/sh="$busybox":0755)
for file in default.toml config hooks; do files+=("demo/$file=examples/demo/$file"); done
demo=$(release/oci-archive.sh "$out/kubesup-demo.tar" "docker.io/library/kubesup-demo:latest" "$architecture" /bin/kubesup "${files[@]}")
echo "$out/kubesup-demo.tar $demo"
