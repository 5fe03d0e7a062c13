#!/usr/bin/env bash
# Checks that a released command runs, and that it uses the release's image by default. Also runs on macOS.
#
# Usage: release/smoke.sh BINARY IMAGE
set -euo pipefail
[ $# = 2 ] || { echo "usage: release/smoke.sh BINARY IMAGE" >&2; exit 64; }
"$1" render -f "$(dirname "${BASH_SOURCE[0]}")/../examples/demo" --no-render
"$1" rbac --help | grep -F "$2" ||
  { echo "cannot release $1: its default image is not $2; build it with KUBESUP_RELEASE_IMAGE" >&2; exit 1; }
