# shellcheck shell=bash
# Defines the functions that start the components of a node. The sourcing script sets `work` to the node's directory.

start() { # NAME COMMAND...
  local name=$1
  shift
  # shellcheck disable=SC2154 # The sourcing script sets `work`.
  "$@" >>"$work/logs/$name.log" 2>&1 &
}
await() { # DESCRIPTION SECONDS COMMAND...
  local description=$1 seconds=$2
  shift 2
  for _ in $(seq $((seconds * 5))); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.2
  done
  echo "cannot start the node: timed out after $seconds s waiting until $description" >&2
  tail -n 15 "$work"/logs/*.log >&2
  exit 1
}

# Prepares new mount and network namespaces.
prepare_namespaces() {
  mkdir -p "$work"/{log,kubelet,conf,ipam,logs}
  mount --make-rshared /
  mount --bind "$work/log" /var/log
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /var/lib/cni
  mount -t tmpfs tmpfs /var/lib/kubelet
  ip link set lo up
  for setting in net/ipv4/ip_forward net/bridge/bridge-nf-call-iptables; do
    [ ! -e "/proc/sys/$setting" ] || echo 1 >"/proc/sys/$setting"
  done
}

start_containerd() { # NAME POD_NETWORK MASQUERADE, where POD_NETWORK has three octets
  cat >"$work/conf/containerd.toml" <<CONFIG
version = 3
root = "$NODE_WORK/containerd/$1"
state = "/run/containerd"
[grpc]
  address = "/run/containerd/containerd.sock"
[plugins."io.containerd.internal.v1.opt"]
  path = "$work/opt"
[plugins."io.containerd.cri.v1.images".pinned_images]
  sandbox = "docker.io/library/pause:node"
[plugins."io.containerd.cri.v1.images".registry]
  config_path = "$work/conf/registries"
[plugins."io.containerd.cri.v1.runtime"]
  disable_apparmor = true
  restrict_oom_score_adj = true
  # The default of one second uses much CPU time, and no test reads the statistics.
  stats_collect_period = "1m"
  [plugins."io.containerd.cri.v1.runtime".cni]
    bin_dirs = ["/usr/lib/cni"]
    conf_dir = "$work/conf/cni"
  [plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc.options]
      SystemdCgroup = false
CONFIG
  mkdir -p "$work/conf/cni"
  cat >"$work/conf/cni/10-node.conflist" <<CONFIG
{"cniVersion": "0.4.0", "name": "node", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isGateway": true, "ipMasq": $3, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": "$work/ipam", "ranges": [[{"subnet": "$2.0/24", "rangeEnd": "$2.249"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
CONFIG
  start containerd containerd --config "$work/conf/containerd.toml"
  await "containerd responds" 30 ctr --address /run/containerd/containerd.sock version

  for archive in "$NODE_WORK/conf/pause.tar" ${NODE_IMAGES:-}; do
    ctr --address /run/containerd/containerd.sock --namespace k8s.io images import "$archive" >>"$work/logs/import.log" 2>&1 || { cat "$work/logs/import.log" >&2; exit 1; }
  done
}

create_cgroup() { # NAME
  local controller file
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    # cgroup v2 has one hierarchy. The kubelet requires these controllers if the kernel has them.
    # shellcheck disable=SC2013 # Each line is one word.
    for controller in $(grep -owE 'cpu|cpuset|memory|hugetlb|pids' /sys/fs/cgroup/cgroup.controllers); do
      echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control ||
        { echo "cannot enable the cgroup controller $controller: in a container, use the host's cgroup namespace" >&2; exit 1; }
    done
    mkdir -p "/sys/fs/cgroup/$1"
    return
  fi
  for controller in /sys/fs/cgroup/*/; do
    if [ -e "$controller/cgroup.procs" ]; then mkdir -p "$controller/$1"; fi
  done
  if [ -e "/sys/fs/cgroup/cpuset/$1" ]; then
    for file in cpuset.cpus cpuset.mems; do
      cat "/sys/fs/cgroup/cpuset/$file" >"/sys/fs/cgroup/cpuset/$1/$file"
    done
  fi
}

# Moves this shell to a new cgroup, in which its descendants share one CPU weight.
enter_cpu_cgroup() { # NAME
  local file
  create_cgroup "$1"
  for file in /sys/fs/cgroup/{cpu/,}"$1/cgroup.procs"; do [ ! -e "$file" ] || echo $$ >"$file"; done
}

set_cpu_weight() { # CGROUP MULTIPLE of the default weight
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    echo $(($2 * 100)) >"/sys/fs/cgroup/$1/cpu.weight"
  else
    echo $(($2 * 1024)) >"/sys/fs/cgroup/cpu/$1/cpu.shares"
  fi
}

start_kubelet() { # NAME ADDRESS [FLAG...]
  local cgroup=$NODE_CGROUP${1#node}
  create_cgroup "$cgroup"
  cat >"$work/conf/kubelet.yaml" <<CONFIG
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
cgroupRoot: /$cgroup
cgroupsPerQOS: true
enforceNodeAllocatable: []
failCgroupV1: false
failSwapOn: false
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
evictionHard: {memory.available: 10Mi, nodefs.available: 0.1%, imagefs.available: 0.1%, nodefs.inodesFree: 0.1%}
registryPullQPS: 0
serializeImagePulls: false
resolvConf: ""
podLogsDir: $work/logs/pods
CONFIG
  start kubelet "$NODE_ASSETS/kubelet" --config="$work/conf/kubelet.yaml" --kubeconfig="$KUBECONFIG" --root-dir="$work/kubelet" \
    --hostname-override="$1" --node-ip="$2" --cert-dir="$work/conf/kubelet-pki" "${@:3}"
}

start_proxy() { # NAME SYNC_PERIOD
  cat >"$work/conf/proxy.yaml" <<CONFIG
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: iptables
hostnameOverride: $1
clusterCIDR: 10.244.0.0/16
clientConnection: {kubeconfig: '$KUBECONFIG'}
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
iptables: {syncPeriod: $2, minSyncPeriod: 0s}
CONFIG
  await "$1 is registered" 120 "$KUBECTL" get node "$1"
  start kube-proxy "$NODE_ASSETS/kube-proxy" --config="$work/conf/proxy.yaml"
}
