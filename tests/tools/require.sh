#!/usr/bin/env bash
# Checks the prerequisites of a make target before it builds anything. Lists all that are missing, each with its fix.
#
#   tests/tools/require.sh COMMAND [utilities] [root] [debian] [go] [npm]
#
# COMMAND appears in the error message. Every target needs Linux, Rust, a C compiler and Python.
set -uo pipefail
command=$1
shift
missing=()

need() { # PROGRAM FIX
  command -v "$1" >/dev/null || missing+=("$1: $2")
}
[[ $OSTYPE == linux* ]] || missing+=("Linux: use a virtual machine or a container")
cargo --version &>/dev/null || missing+=("cargo: install Rust with rustup (see rust-version in Cargo.toml for the minimum version)")
need cc "install a C compiler (Debian: apt-get install gcc libc6-dev)"
python3 -c 'import ensurepip, sys, venv; sys.exit(sys.version_info < (3, 15))' 2>/dev/null ||
  missing+=("python3: install Python 3.15 or later with its venv module")
for requirement in "$@"; do
  case $requirement in
    utilities)
      for pair in awk:gawk find:findutils gzip:gzip ps:procps setsid:util-linux tar:tar curl:curl \
        "script:util-linux (Debian bsdutils, Fedora util-linux-script)"; do
        need "${pair%:*}" "install the package ${pair#*:}"
      done
      ;;
    root) [ $EUID = 0 ] || missing+=("root: run the command as root, or use make test and make demo-cluster") ;;
    debian) need apt-get "use Debian, whose packages provide the test programs" ;;
    go) need go "install Go 1.27 or later" ;;
    npm) need npm "install Node.js 26 or later" ;;
    *) missing+=("$requirement: add this requirement to $0") ;;
  esac
done
if [ ${#missing[@]} -gt 0 ]; then
  echo "cannot run $command without these prerequisites:" >&2
  printf '  %s\n' "${missing[@]}" >&2
  exit 1
fi
