#!/usr/bin/env bash
# Writes hot.ld: the functions that a supervisor runs, for the linker to lay side by side. The kernel maps a program in pieces of
# 64 KiB and more, so that a little that runs, spread over all of it, makes all of it resident.
#
#   image/hot.sh BINARY      a release binary with its symbols, and with no functions folded: `make hot`
#
# A list that is out of date costs memory and nothing else: a name that is gone fits nothing, and a new function lies with the others.
set -euo pipefail
binary=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# valgrind 3.19 lets the kernel answer PR_GET_AUXV, with addresses that it has unmapped. In this copy the request has a number that no
# kernel knows, and rustix reads /proc/self/auxv, which valgrind answers itself.
LC_ALL=C sed 's/VXUA/NONE/g' "$binary" >"$work/traced"
cat >"$work/kubesup" <<WRAPPER
#!/bin/sh
exec valgrind --tool=callgrind --demangle=no --compress-strings=no --log-file=/dev/null --callgrind-out-file='$work/%p.ran' '$work/traced' "\$@"
WRAPPER
chmod +x "$work/kubesup" "$work/traced"

# An ordinary life: a start in a cluster and from files, probes, edits, peers, a lead, a stop.
KUBESUP_BINARY=$work/kubesup cargo test --locked --test capabilities -- --include-ignored --test-threads=3 \
  reconfigure::a_config_map_edit reconfigure::without_a_reconfigure_hook demo:: peers:: services_api::the_item services_api::a_critical leader::rights::a_leader

{
  echo '/* Made by `make hot`: see hot.sh. */'
  echo 'SECTIONS { .text.hot : { *('
  # Rust's names; the beginning of a long one is enough. What changes with a crate's dependencies is left open: its hash (`Cs…_`), and
  # the places of earlier parts of the name (`B…_`), which move with the length of that.
  digit='[0-9A-Za-z]'
  sed -nE "s/^fn=(_R[^.']*).*/\1/p" "$work"/*.ran | cut -c-250 |
    sed -E "s/Cs$digit{8,11}_/Cs*_/g; s/B${digit}_/B?_/g; s/B$digit{2}_/B??_/g; s/(Cs$digit{0,11}|B$digit{0,2})\$//; s/.*/.text.&*/" | LC_ALL=C sort -u
  # What is seldom called is small, and much of it is called once.
  echo '.text.unlikely.*'
  echo ') } } INSERT BEFORE .text;'
} >image/hot.ld
