#!/usr/bin/env bash
# Runs node-1 in a qemu guest with cgroup v2. Called by node.sh if NODE_KERNEL names a directory from kernel.sh.
#
# The CPU is emulated, so the guest runs only containerd, the kubelet and the Pods. The kube-proxy of its gateway
# translates the addresses of Services. Its only link is a port on the bridge node0.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/components.sh"
work=${NODE_WORK:?}/node-1

if [ "${1:-}" != --inside ]; then
  # Unpack the images before the boot, where it is much faster.
  mkdir -p "$work"/{conf,logs}
  start_containerd node-1 10.244.1 false
  kill $!
  wait
  unset NODE_IMAGES
  # The files of a tmpfs would count toward the memory limits, so the images and the volumes get a disk.
  mkfs.ext4 -q -O ^has_journal -d "$NODE_WORK/containerd" "$NODE_WORK/disk" 4G
  ip tuntap add node-1 mode tap
  ip link set node-1 master node0 up
  { declare -p PATH GOGC KUBECONFIG "${!NODE_@}" && printf 'exec %q --inside\n' "$here/guest.sh"; } >"$NODE_WORK/conf/boot"
  # Precise timers and preemption cause context switches, which are slow to emulate.
  fast='highres=off preempt=none mitigations=off norandmaps init_on_alloc=0 audit=0 apparmor=0 psi=0 nowatchdog cryptomgr.notests'
  exec qemu-system-x86_64 -accel tcg -m 2G -nodefaults -display none -no-reboot -serial "file:$NODE_WORK/logs/console.log" \
    -kernel "${NODE_KERNEL:?}/vmlinuz" -initrd "$NODE_KERNEL/initramfs" \
    -append "console=ttyS0 quiet panic=-1 $fast -- /bin/bash \"$NODE_WORK/conf/boot\"" \
    -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
    -virtfs "local,path=$NODE_WORK/logs,mount_tag=logs,security_model=none" \
    -drive "file=$NODE_WORK/disk,format=raw,if=virtio,cache=unsafe" \
    -nic tap,ifname=node-1,script=no,downscript=no,model=virtio-net-pci
fi

mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 -o nsdelegate cgroup2 /sys/fs/cgroup
mount -t ext4 -o noinit_itable /dev/vda "$work"
prepare_namespaces
mkdir "$work/pods"
mount --bind "$work" "$NODE_WORK/containerd"
mount -t 9p logs "$work/logs"
mount --bind --mkdir "$work/pods" "$work/logs/pods"
ip address add 192.168.199.11/24 dev eth0
ip link set eth0 up
ip route add default via 192.168.199.1
# power.sh explains the fixed address.
ip link add cni0 address 02:00:0a:f4:01:01 type bridge
export GODEBUG=asyncpreemptoff=1
start_containerd node-1 10.244.1 false
start_kubelet node-1 192.168.199.11 --housekeeping-interval=1m
# A busy kubelet must not cause a timeout in a Pod. With a much higher weight, a busy Pod makes probes time out.
set_cpu_weight "$NODE_CGROUP-1" 3
wait
