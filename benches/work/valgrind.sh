#!/usr/bin/env bash
# Installs valgrind with apt-get if it is missing. The benchmarks use it to count instructions.
set -euo pipefail
command -v valgrind >/dev/null && exit 0
command -v apt-get >/dev/null || { echo "cannot count instructions: valgrind is missing and apt-get is unavailable; install valgrind" >&2; exit 1; }
echo "installing valgrind" >&2
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq >&2
apt-get install -y -qq --no-install-recommends valgrind >&2
