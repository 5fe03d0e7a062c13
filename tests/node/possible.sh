#!/usr/bin/env bash
# Exits with status 0 if this machine can run a test node. Otherwise, prints the first unmet requirement.
set -uo pipefail
unsupported() { echo "$*"; exit 1; }
[ "$(id -u)" = 0 ] || unsupported "root is required"
command -v apt-get >/dev/null || command -v runc >/dev/null || unsupported "neither runc nor apt-get is installed"
unshare --mount --net --pid --fork --kill-child --mount-proc true 2>/dev/null || unsupported "mount, network and PID namespaces are not permitted"
probe=$(mktemp -d)
trap 'rm -rf "$probe"' EXIT
# Test the file system that node.sh uses for containerd.
unshare --mount bash -c '[ "$(stat -f -c %T "$0")" != overlayfs ] || mount -t tmpfs none "$0"
  cd "$0" && mkdir l u w m && mount -t overlay none -o lowerdir=l,upperdir=u,workdir=w m' "$probe" 2>/dev/null ||
  unsupported "overlayfs is not available in ${TMPDIR:-/tmp}"
unshare --net bash -c 'ip link add probe0 type veth peer name probe1 && ip link add probe2 type bridge' 2>/dev/null || unsupported "veth or bridge links are not available"
# Without br_netfilter, a reply from a Pod on the same node does not come from the address of its Service.
[ -e /proc/sys/net/bridge ] || unsupported "the kernel module br_netfilter is not loaded (run modprobe br_netfilter on the host)"
if command -v iptables >/dev/null; then
  unshare --net iptables -t nat -A POSTROUTING -m comment --comment probe -j MASQUERADE 2>/dev/null || unsupported "iptables does not support NAT"
fi
for controllers in /sys/fs/cgroup/memory /sys/fs/cgroup; do
  if [ -e "$controllers/cgroup.procs" ]; then
    name=$controllers/kubesup-node-probe-$$
    mkdir "$name" 2>/dev/null && rmdir "$name" && exit 0
  fi
done
unsupported "cannot create a cgroup"
