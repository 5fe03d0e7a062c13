#!/usr/bin/env bash
# Checks the Python files with ruff, the shell scripts with ShellCheck, and the JavaScript and CSS files with Biome.
#
#   tests/tools/lint.sh [--format]      --format only formats the Python and JavaScript files and sorts their imports
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# Do not query Git, which fails in a source archive and in another user's checkout. Skip build output and test data.
files=$(find . \( -name .git -o -name .kubesup -o -name target -o -name corpus -o -path ./tests/config/plans \) -prune \
  -o -type f -printf '%P\n' | sort)
python=() shell=() web=()
while read -r file; do
  read -rn 100 first_line <"$file" || true
  if [[ $file == *.py || $first_line =~ ^#!.*python ]]; then
    python+=("$file")
  elif [[ $file == *.js || $file == *.css ]]; then
    web+=("$file")
  elif [[ $file == *.sh || $first_line =~ ^#!.*[/\ ](ba|da)?sh($|\ ) ]]; then
    # A Handlebars template is not a script until it is rendered.
    if [[ ! $file =~ ^(examples|src|tests/packaging/overlay)/ ]] || ! grep -qF '{{' "$file"; then shell+=("$file"); fi
  fi
done <<<"$files"
echo "found ${#python[@]} Python files, ${#shell[@]} shell scripts and ${#web[@]} JavaScript and CSS files"
((${#python[@]} && ${#shell[@]} && ${#web[@]})) ||
  { echo "cannot lint: expected all kinds of files; correct the search in $0" >&2; exit 1; }

ruff=$(tests/tools/install.py ruff)
arguments=(--no-cache --config tests/ruff.toml "${python[@]}")
biome=("$(tests/tools/install.py biome)" check --config-path tests/biome.json "${web[@]}")
if [ "${1:-}" = --format ]; then
  "${biome[@]}" --write --linter-enabled=false
  "$ruff" check --select I --fix "${arguments[@]}"
  exec "$ruff" format "${arguments[@]}"
fi
shellcheck=$(tests/tools/install.py shellcheck)
status=0
"$ruff" check "${arguments[@]}" || status=1
"$ruff" format --check "${arguments[@]}" || status=1
"$shellcheck" --rcfile tests/.shellcheckrc "${shell[@]}" || status=1
"${biome[@]}" --error-on-warnings || status=1
exit "$status"
