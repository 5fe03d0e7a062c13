#!/usr/bin/env bash
# Runs a command with a compiler for arm64, and with qemu-aarch64-static in PATH. Requires root on Debian 12 for amd64.
#
#   tests/release/cross.sh make release
#
# The compiler is Debian's rustc-web, whose standard library for arm64 needs no access to rustup's server.
#
# Do not publish a cross-compiled binary, because Debian's C library for cross-compiling gets no security updates.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
[ "$(uname -m)" = x86_64 ] || { echo "cannot cross-compile on $(uname -m): use an amd64 machine" >&2; exit 1; }
"$here/../node/install.sh" aarch64-linux-gnu-gcc:gcc-aarch64-linux-gnu jq:jq
[ -e /usr/aarch64-linux-gnu/lib/libc.a ] || apt-get install -y -qq --no-install-recommends libc6-dev-arm64-cross >&2
cache=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/arm64

# Only unpack these packages. An installation would add an architecture to dpkg, and register qemu with the kernel.
if [ ! -e "$cache" ]; then
  echo "unpacking rustc-web and qemu from Debian packages (first run only)" >&2
  work=$cache.part
  rm -rf "$work"
  mkdir -p "$work"/{lists,archives}/partial
  apt=(apt-get -qq -o "APT::Architectures=amd64,arm64" -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work" -o APT::Sandbox::User=root)
  (
    cd "$work/archives"
    "${apt[@]}" update
    "${apt[@]}" install --yes --download-only --no-install-recommends rustc-web
    "${apt[@]}" download rustc-web libstd-rust-web-dev:{amd64,arm64} qemu-user-static
    for package in *.deb; do dpkg-deb -x "$package" "$work/root"; done
  ) >&2
  cat >"$work/root/rustc" <<'WRAPPER'
#!/bin/sh
usr=${0%/*}/usr
LD_LIBRARY_PATH=$usr/lib/x86_64-linux-gnu exec "$usr/bin/rustc" --sysroot "$usr" "$@"
WRAPPER
  chmod +x "$work/root/rustc"
  mv "$work/root" "$cache"
  rm -rf "$work"
fi
RUST_TARGET=aarch64-unknown-linux-gnu TARGET_RUSTC=$cache/rustc PATH=$PATH:$cache/usr/bin exec "$@"
