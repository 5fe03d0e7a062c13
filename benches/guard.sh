#!/usr/bin/env bash
# Runs benches/guard.rs on a baseline commit and then on the working tree. Fails if an instruction count regresses.
#
#   benches/guard.sh COMMIT [CARGO_OPTION...]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
base=$(git rev-parse --verify "$1^{commit}")
shift
git cat-file -e "$base:benches/guard.rs" 2>/dev/null ||
  { echo "cannot compare with $base: it has no benches/guard.rs; set BASE to a later commit" >&2; exit 1; }
benches/work/valgrind.sh
work=$PWD/target/guard
export GUNGRAUN_HOME=$work/results

# Runs the benchmark in the current directory. The runner must have the same version as the library.
measure() {
  local version
  version=$(sed -n '/^name = "gungraun"$/{n;s/version = "\(.*\)"/\1/p;}' Cargo.lock)
  GUNGRAUN_RUNNER=$(tests/tools/cargo-install.sh gungraun-runner "$version")
  export GUNGRAUN_RUNNER
  cargo bench --locked --package kubesup --features guard --bench guard "$@"
}

rm -rf "$work/base" "$GUNGRAUN_HOME"
mkdir -p "$work/base"
# Cargo detects changes by modification time, so the files must not get the time of the commit.
git archive "$base" | tar -xm -C "$work/base"
# In a shared target directory, Cargo would mistake the crates of one tree for those of the other.
(cd "$work/base" && measure --target-dir "$work/target" "$@" -- --save-baseline=base)
measure "$@" -- --baseline=base
