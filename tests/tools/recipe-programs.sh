#!/usr/bin/env bash
# Installs the programs that the tests of the recipes run, and prints their directories in the format of PATH.
# A program comes from conda-forge if that has a newer version than Debian.
#
# TEST_TOOL_CACHE overrides the cache directory, as in tests/tools/programs.sh.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
{
  "$here/install.py" caddy mosquitto nginx postgres traefik | sed 's|/[^/]*$||'
  # The clients of Mosquitto are not in the directory of the broker.
  "$here/install.py" mosquitto | sed 's|/sbin/mosquitto$|/bin|'
  "$here/go-build.sh" coredns "$here/coredns" github.com/coredns/coredns "" "skip make test-system" coredns=.
  "$here/programs.sh"
} | paste -sd:
