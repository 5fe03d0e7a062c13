#!/usr/bin/env bash
# Builds the documentation as an mdBook site, and checks the links and anchors within the site.
#
# Usage: release/book.sh OUT
#
# The site has the layout of the repository, so the same relative links work in both.
set -euo pipefail
export LC_ALL=C
out=$(realpath -m "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
mdbook=$(tests/tools/install.py mdbook)
lychee=$(tests/tools/install.py lychee)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/src"
cp -rL --parents ./*.md LICENSE config docs examples manifests tests/{.,node,recipes,samples,simulation}/README.md \
  tests/node/compare/project/file tests/recipes/nginx.yaml "$work/src"
cp release/book.toml "$work"
cd "$work/src"

# Each table of pages in the README is a part, and each of its rows is a chapter.
{
  printf '[Introduction](README.md)\n'
  sed -n -E '/^## Documentation/,$ { s/^\| ([A-Z][^|]*) \|.*/\n# \1\n/p; s/^\| (\[[^|]*\)) \|.*/- \1/p }' README.md
} >../summary
# mdBook omits pages that are not in the summary, so add the remaining pages.
printf '\n# More\n\n' >>../summary
find . -name '*.md' -printf '%P\n' | sort | while read -r page; do
  grep -qF "($page)" ../summary || echo "- [$(sed -n '/^# /{s///p;q}' "$page")]($page)" >>../summary
done
mv ../summary SUMMARY.md
"$mdbook" build --dest-dir "$out" "$work"

# Pages link to directories of manifests and examples, but a static web server does not list directories.
find config examples manifests -type d | while read -r directory; do
  mkdir -p "$out/$directory"
  {
    echo "<!DOCTYPE html><meta charset=utf-8><title>$directory</title><h1>$directory</h1><ul>"
    # shellcheck disable=SC2012 # The names come from the repository, and have no special characters.
    ls -p "$directory" | sed 's/\.md$/.html/; s|.*|<li><a href="&">&</a>|'
    echo "</ul>"
  } >"$out/$directory/index.html"
done

# The print page repeats all other pages, and the error page has links that depend on the server.
"$lychee" --offline --no-progress --include-fragments --index-files index.html --root-dir "$out" \
  --exclude-path '/(print|404)\.html$' "$out/**/*.html"
