#!/usr/bin/env bash
# Fuzzes each target with cargo-fuzz, and stops at the first failure. Requires a C++ compiler.
#
#   tests/fuzz/run.sh SECONDS [TARGET...]      the default is all targets
#
# FUZZ_FLAGS adds options to `cargo fuzz run`, such as --dev for an unoptimized build.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
seconds=$1
shift
[ $# -gt 0 ] || set -- corpus/*
read -ra flags <<<"${FUZZ_FLAGS:-}"
fuzz=$(../tools/cargo-install.sh cargo-fuzz 0.13.2)
# Fuzz the dependency versions that kubesup ships. Cargo adds libFuzzer to the copy.
cp ../../Cargo.lock targets/
for target in "${@#corpus/}"; do
  options=(-max_total_time="$seconds" -max_len=4096 -timeout=60)
  [ ! -f "dictionaries/$target.dict" ] || options+=(-dict="dictionaries/$target.dict")
  # libFuzzer adds inputs only to the first directory, so the committed corpus does not change.
  mkdir -p "targets/corpus/$target"
  # Sanitizers require nightly Rust, and kubesup has no unsafe code.
  "$fuzz" run --fuzz-dir targets --target-dir ../../target/fuzz --sanitizer none "${flags[@]}" \
    "$target" "targets/corpus/$target" "corpus/$target" -- "${options[@]}"
done
