#!/usr/bin/env bash
# Downloads and caches the tools for the web page tests: headless Chromium, its driver, and the axe-core accessibility
# checker. Prints two lines: the directory with the executables, and the path of the axe-core script.
#
# TEST_TOOL_CACHE overrides the cache directory, as in tests/tools/programs.sh.
set -euo pipefail

version=4.14.2
sum=e371a5d1ea99627ab4c1a55c4bcea983e309887f5e86d91472c28a56c84f4d5c
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
programs=$("$here/programs.sh" chromedriver chromium-headless-shell)

cache=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/axe-core-$version
mkdir -p "$cache"
exec 9>"$cache/.lock"
flock 9
if [ ! -e "$cache/axe.min.js" ]; then
  command -v npm >/dev/null || { echo "cannot download axe-core for the web page tests: npm is not in PATH; install npm" >&2; exit 1; }
  (cd "$cache" && npm pack --silent "axe-core@$version" >&2)
  echo "$sum  $cache/axe-core-$version.tgz" | sha256sum --check --quiet >&2
  tar -xzOf "$cache/axe-core-$version.tgz" package/axe.min.js >"$cache/axe.part"
  mv "$cache/axe.part" "$cache/axe.min.js"
  rm "$cache/axe-core-$version.tgz"
fi
echo "$programs"
echo "$cache/axe.min.js"
