#!/usr/bin/env bash
# Starts a cluster (control plane, containerd, kubelet and kube-proxy) and runs a command with KUBECONFIG set. Requires
# root.
#
#   [NODE_COUNT=N] tests/node/node.sh COMMAND...
#
# By default, a single node shares its namespaces with the control plane and the command. If NODE_COUNT is from 2 to 9,
# power.sh starts each node in its own namespaces. The command runs with the control plane, and can reach Pods and Services.
# If NODE_KERNEL is set, guest.sh runs a single node in a virtual machine instead.
#
# The cluster runs in separate mount, network and PID namespaces, so the kernel removes its mounts, links, iptables rules
# and processes on any exit. The script cleans up the rest: cgroups, the kubelet's sysctls and the work directory.
# Set NODE_KEEP to keep the work directory with the logs.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

if [ "${1:-}" != --inside ]; then
  [ "$(id -u)" = 0 ] || { echo "cannot start a node: root is required" >&2; exit 1; }
  export NODE_COUNT=${NODE_COUNT:-1}
  [[ $NODE_COUNT == [1-9] ]] || { echo "invalid NODE_COUNT \"$NODE_COUNT\": expected a number from 1 to 9" >&2; exit 1; }
  # Allow only a single node at a time. tests/node/run.sh would report the resources of a second node as leaks.
  if [ -z "${NODE_LOCKED:-}" ]; then
    exec 8>"${TMPDIR:-/tmp}/kubesup-node.lock"
    flock --nonblock 8 || { echo "waiting for another test node on this machine to stop" >&2; flock 8; }
  fi
  "$here/install.sh"
  programs=$("$here/../tools/install.py" etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy)
  NODE_CONTAINERD=$("$here/containerd.sh")
  KUBECTL=$("$here/../tools/install.py" kubectl)
  NODE_WORK=$(mktemp -d "${TMPDIR:-/tmp}/kubesup-node.XXXXXX")
  NODE_ASSETS=$NODE_WORK/assets
  mkdir "$NODE_ASSETS"
  xargs -d '\n' ln -st "$NODE_ASSETS" <<<"$programs"
  NODE_CGROUP=$(basename "$NODE_WORK" | tr . -)
  export NODE_ASSETS NODE_CONTAINERD KUBECTL NODE_WORK NODE_CGROUP
  # The kubelet changes these machine-wide sysctls.
  settings=(vm.overcommit_memory vm.panic_on_oom kernel.panic kernel.panic_on_oops kernel.keys.root_maxkeys kernel.keys.root_maxbytes)
  values=()
  for setting in "${settings[@]}"; do values+=("$(cat "/proc/sys/${setting//.//}")"); done
  # The kubelet and the CNI plugins use these directories regardless of their configuration. The node mounts a tmpfs on
  # each directory, so create temporary mount points if necessary.
  created=()
  for dir in /var/lib/cni /var/lib/kubelet; do
    if [ ! -e "$dir" ]; then mkdir "$dir"; created+=("$dir"); fi
  done
  # shellcheck disable=SC2329 # The trap calls it.
  cleanup() {
    # A second Ctrl-C must not interrupt the cleanup.
    trap '' INT TERM
    # Killing PID 1 of the namespace kills all other processes in the namespace.
    if [ -n "${inside:-}" ]; then kill -KILL "$inside" 2>/dev/null || true; wait "$inside" 2>/dev/null || true; fi
    for index in "${!settings[@]}"; do
      echo "${values[$index]}" >"/proc/sys/${settings[$index]//.//}" || true
    done
    if [ ${#created[@]} -gt 0 ]; then rmdir "${created[@]}" || true; fi
    # Remove the deepest cgroups first. Retry, because a cgroup stays busy until its last process is reaped.
    for attempt in $(seq 100); do
      find /sys/fs/cgroup -depth -type d -path "*/$NODE_CGROUP*" -exec rmdir {} + 2>/dev/null || true
      [ -n "$(find /sys/fs/cgroup -maxdepth 2 -name "$NODE_CGROUP*" -print -quit)" ] || break
      [ "$attempt" -lt 100 ] || { echo "cannot remove the node's cgroups: $NODE_CGROUP" >&2; exit 1; }
      sleep 0.1
    done
    if [ -n "${NODE_KEEP:-}" ]; then echo "the node's logs are in $NODE_WORK" >&2; else rm -rf "$NODE_WORK"; fi
  }
  trap cleanup EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
  # A process on the machine can enter the network namespace through NODE_PID.
  NODE_PID=$BASHPID unshare --mount --net --pid --fork --kill-child --mount-proc "$here/node.sh" --inside "$@" &
  inside=$!
  status=0
  wait "$inside" || status=$?
  exit "$status"
fi
shift

# All traffic is local, so disable proxies.
unset HTTP_PROXY HTTPS_PROXY ALL_PROXY http_proxy https_proxy all_proxy
# Go programs use less CPU time if they collect garbage less often.
export GOGC=400
work=$NODE_WORK
. "$here/components.sh"
prepare_namespaces
mkdir "$work"/{etcd,containerd,volumes}
# overlayfs cannot store the writable layer of a container.
if [ "$(stat -f -c %T "$work")" = overlayfs ]; then mount -t tmpfs tmpfs "$work/containerd"; fi
if [ "$NODE_COUNT" = 1 ] && [ -z "${NODE_KERNEL:-}" ]; then
  ip link add node0 type veth peer name node1
  ip link set node1 up
  enter_cpu_cgroup "$NODE_CGROUP-components"
else
  # Without a fixed address, the bridge's address can change when a node loses power.
  ip link add node0 address 02:00:c0:a8:c7:00 type bridge
  # The bridge is only a switch for the traffic between nodes.
  echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables
  # Other work on the machine must not cause a failover, so avoid the disk and take precedence on the CPUs.
  for dir in etcd containerd volumes; do mount -t tmpfs tmpfs "$work/$dir"; done
  enter_cpu_cgroup "$NODE_CGROUP"
  set_cpu_weight "$NODE_CGROUP" 8
fi
ip address add 192.168.199.1/24 dev node0
ip link set node0 up
ip route add default dev node0

echo 'node-admin,admin,admin,system:masters' >"$work/conf/tokens.csv"
# etcd 3.4 starts on arm64 only with this variable.
ETCD_UNSUPPORTED_ARCH=arm64 start etcd "$NODE_ASSETS/etcd" --data-dir "$work/etcd" --unsafe-no-fsync --log-level=error \
  --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380
key=$work/conf/pki/apiserver.key certificate=$work/conf/pki/apiserver.crt
start kube-apiserver "$NODE_ASSETS/kube-apiserver" --etcd-servers=http://127.0.0.1:2379 --secure-port=6443 \
  --advertise-address=192.168.199.1 --cert-dir="$work/conf/pki" --authorization-mode=RBAC --token-auth-file="$work/conf/tokens.csv" \
  --service-account-issuer=https://kubernetes.default.svc --service-account-signing-key-file="$key" --service-account-key-file="$key" \
  --service-cluster-ip-range=10.96.0.0/16 --kubelet-preferred-address-types=InternalIP --allow-privileged=true
export KUBECONFIG=$work/conf/kubeconfig
await "the API server's certificate exists" 60 test -s "$certificate"
cat >"$KUBECONFIG" <<CONFIG
apiVersion: v1
kind: Config
current-context: node
clusters: [{name: node, cluster: {server: 'https://192.168.199.1:6443', certificate-authority: '$certificate'}}]
users: [{name: node, user: {token: node-admin}}]
contexts: [{name: node, context: {cluster: node, user: node}}]
CONFIG
await "the API server is ready" 90 "$KUBECTL" get --raw /readyz
start kube-controller-manager "$NODE_ASSETS/kube-controller-manager" --kubeconfig="$KUBECONFIG" --leader-elect=false \
  --use-service-account-credentials=false --service-account-private-key-file="$key" --root-ca-file="$certificate" --secure-port=0
start kube-scheduler "$NODE_ASSETS/kube-scheduler" --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0

PATH=$NODE_CONTAINERD:$PATH
echo 'int pause(void); int main(void) { for (;;) pause(); }' >"$work/conf/pause.c"
cc -static -Os -o "$work/conf/pause" "$work/conf/pause.c"
"$here/../../release/oci-archive.sh" "$work/conf/pause.tar" docker.io/library/pause:node "$(dpkg --print-architecture)" /pause pause="$work/conf/pause":0755 >/dev/null
if [ -n "${NODE_KERNEL:-}" ]; then
  names=(node-1)
  ip route add 10.244.1.0/24 via 192.168.199.11
  start guest "$here/guest.sh"
  await "the guest has started its kubelet" 300 test -s "$work/logs/kubelet.log"
  start_proxy node-1 30s
elif [ "$NODE_COUNT" = 1 ]; then
  names=(node)
  start_containerd node 10.244.0 true
  start_kubelet node 192.168.199.1
  start_proxy node 1s
else
  names=()
  for number in $(seq "$NODE_COUNT"); do
    names+=("node-$number")
    ip route add "10.244.$number.0/24" via "192.168.199.1$number"
    "$here/power.sh" on "node-$number"
  done
  # This kube-proxy serves the command. It needs the name of a node, which matters only for local traffic policies.
  start_proxy node-1 30s
fi
await "every node is ready" 90 "$KUBECTL" wait --for=condition=Ready node "${names[@]}" --timeout=1s
await "the default ServiceAccount exists" 60 "$KUBECTL" get serviceaccount default
if [ "${names[*]}" = node ]; then
  # Concurrent tests poll with all the CPU time that they can get. They must not delay the Pods, or the components that
  # update endpoints, because a drain would then time out.
  set_cpu_weight "$NODE_CGROUP" 2
  set_cpu_weight "$NODE_CGROUP-components" 2
  enter_cpu_cgroup "$NODE_CGROUP-command"
fi
"$@"
