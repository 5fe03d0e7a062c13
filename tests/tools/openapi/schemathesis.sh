#!/usr/bin/env bash
# Installs schemathesis into the test cache, and prints the path of the executable.
#
# KUBESUP_CACHE overrides the cache directory, as in tests/tools/programs.sh.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
key=$(cat "$here/requirements.txt" "${BASH_SOURCE[0]}" | sha256sum | cut -c1-12)
cache=${KUBESUP_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set KUBESUP_CACHE}/.cache}/kubesup}/schemathesis-$key
mkdir -p "$cache"
# Serialize concurrent test runs.
exec 9>"$cache/.lock"
flock 9
if [ ! -e "$cache/done" ]; then
  command -v python3 >/dev/null || { echo "cannot install schemathesis: python3 is not in PATH; install Python (Debian: apt-get install python3-venv)" >&2; exit 1; }
  rm -rf "$cache/venv"
  python3 -m venv "$cache/venv" >&2 || { echo "cannot create a Python virtual environment; install the venv module (Debian: apt-get install python3-venv)" >&2; exit 1; }
  "$cache/venv/bin/pip" install --quiet --disable-pip-version-check --requirement "$here/requirements.txt" >&2
  touch "$cache/done"
fi
echo "$cache/venv/bin/schemathesis"
