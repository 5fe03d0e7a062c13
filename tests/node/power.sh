#!/usr/bin/env bash
# Powers one of several nodes on or off. Run it from a command of node.sh. It does not wait until the node is ready.
#
#   tests/node/power.sh on|off node-N
#
# The node has the address 192.168.199.1N and the Pod network 10.244.N.0/24. Its port on the bridge node0, its network
# namespace and its directory in NODE_WORK have the node's name. Unlike a real power loss, `off` keeps unsynced files.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/components.sh"
name=$2 number=${2#node-} work=${NODE_WORK:?}/$2

case $1 in
  on)
    mkdir -p "$work"
    ip netns add "$name"
    ip link add "$name" type veth peer name eth0 address "02:00:c0:a8:c7:0$number" netns "$name"
    ip link set "$name" master node0 up
    nsenter --net="/run/netns/$name" unshare --mount --uts --pid --fork --kill-child --mount-proc \
      "$here/power.sh" --inside "$name" >>"$NODE_WORK/logs/$name.log" 2>&1 &
    echo $! >"$work/pid"
    ;;
  off)
    # Remove the link first. Otherwise, the kernel would notify the peers when it closes the node's connections.
    ip link delete "$name"
    kill -KILL "$(cat "$work/pid")"
    ip netns delete "$name"
    ;;
  --inside)
    prepare_namespaces
    echo "$name" >/proc/sys/kernel/hostname
    ip address add "192.168.199.1$number/24" dev eth0
    ip link set eth0 up
    ip route add default via 192.168.199.1
    for peer in $(seq "$NODE_COUNT"); do
      [ "$peer" = "$number" ] || ip route add "10.244.$peer.0/24" via "192.168.199.1$peer"
    done
    # Without a fixed address, the bridge's address changes when a Pod is deleted, and the other Pods lose packets.
    ip link add cni0 address "02:00:0a:f4:0$number:01" type bridge
    start_containerd "$name" "10.244.$number" false
    start_kubelet "$name" "192.168.199.1$number"
    set_cpu_weight "$NODE_CGROUP-$number" 2
    start_proxy "$name" 30s
    wait
    ;;
  *) echo "invalid action \"$1\": expected on or off" >&2; exit 1 ;;
esac
