#!/usr/bin/env bash
# Installs the missing Debian packages that a test node requires. Each argument adds a PROGRAM:PACKAGE.
set -euo pipefail
packages=()
for pair in runc:runc iptables:iptables conntrack:conntrack ip:iproute2 mkfs.ext4:e2fsprogs curl:curl openssl:openssl \
  dnsmasq:dnsmasq-base "$@"; do
  command -v "${pair%%:*}" >/dev/null || packages+=("${pair#*:}")
done
[ -x /usr/lib/cni/bridge ] || packages+=(containernetworking-plugins)
[ ${#packages[@]} -gt 0 ] || exit 0
command -v apt-get >/dev/null || { echo "cannot start a node: apt-get is not available; install these packages manually: ${packages[*]}" >&2; exit 1; }
echo "installing packages for the test node: ${packages[*]}" >&2
# Prevent the packages from starting services.
export DEBIAN_FRONTEND=noninteractive RUNLEVEL=1
apt-get update -qq >&2
apt-get install -y -qq --no-install-recommends "${packages[@]}" >&2
