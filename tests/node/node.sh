#!/usr/bin/env bash
# Starts a single-node cluster (control plane, containerd, kubelet and kube-proxy) and runs a command with KUBECONFIG
# set. Requires root.
#
#   tests/node/node.sh COMMAND...
#
# The cluster runs in separate mount, network and PID namespaces, so the kernel removes its mounts, links, iptables rules
# and processes on any exit. The script cleans up the rest: cgroups, the kubelet's sysctls and the work directory.
# Set NODE_KEEP to keep the work directory with the logs.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

if [ "${1:-}" != --inside ]; then
  [ "$(id -u)" = 0 ] || { echo "cannot start a node: root is required" >&2; exit 1; }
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
mkdir -p "$work"/{log,etcd,kubelet,conf,ipam,containerd,logs}
mount --make-rshared /
mount --bind "$work/log" /var/log
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib/cni
mount -t tmpfs tmpfs /var/lib/kubelet
ip link set lo up
ip link add node0 type veth peer name node1
ip address add 192.168.199.1/24 dev node0
ip link set node0 up
ip link set node1 up
ip route add default dev node0
for setting in net/ipv4/ip_forward net/bridge/bridge-nf-call-iptables; do
  [ ! -e "/proc/sys/$setting" ] || echo 1 >"/proc/sys/$setting"
done

start() { # NAME COMMAND...
  local name=$1
  shift
  "$@" >"$work/logs/$name.log" 2>&1 &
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

# Before Kubernetes 1.36, the policy needs beta features. NODE_POLICY is the release's policy for this node's version. It
# is unset before 1.34.
minor=$("$NODE_ASSETS/kube-apiserver" --version | cut -d. -f2)
gates=() apis=() adapt=(cat)
if [ "$minor" -ge 34 ] && [ "$minor" -lt 36 ]; then
  gates=(--feature-gates=MutatingAdmissionPolicy=true,ImageVolume=true)
  apis=(--runtime-config=admissionregistration.k8s.io/v1beta1=true)
  adapt=(sed -f "$here/../tools/kubernetes/beta-policy.sed")
fi
if [ -n "${NODE_RELEASE:-}" ] && [ "$minor" -ge 34 ]; then
  export NODE_POLICY=$work/conf/install.yaml
  "${adapt[@]}" "$NODE_RELEASE/install.yaml" >"$NODE_POLICY"
fi

echo 'node-admin,admin,admin,system:masters' >"$work/conf/tokens.csv"
# etcd 3.4 starts on arm64 only with this variable.
ETCD_UNSUPPORTED_ARCH=arm64 start etcd "$NODE_ASSETS/etcd" --data-dir "$work/etcd" --unsafe-no-fsync --log-level=error \
  --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380
key=$work/conf/pki/apiserver.key certificate=$work/conf/pki/apiserver.crt
start kube-apiserver "$NODE_ASSETS/kube-apiserver" --etcd-servers=http://127.0.0.1:2379 --secure-port=6443 \
  --advertise-address=192.168.199.1 --cert-dir="$work/conf/pki" --authorization-mode=RBAC --token-auth-file="$work/conf/tokens.csv" \
  --service-account-issuer=https://kubernetes.default.svc --service-account-signing-key-file="$key" --service-account-key-file="$key" \
  --service-cluster-ip-range=10.96.0.0/16 --kubelet-preferred-address-types=InternalIP --allow-privileged=true "${gates[@]}" "${apis[@]}"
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
cat >"$work/conf/containerd.toml" <<CONFIG
version = 3
root = "$work/containerd"
state = "/run/containerd"
[grpc]
  address = "/run/containerd/containerd.sock"
[plugins."io.containerd.internal.v1.opt"]
  path = "$work/opt"
[plugins."io.containerd.cri.v1.images".pinned_images]
  sandbox = "docker.io/library/pause:node"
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
  {"type": "bridge", "bridge": "cni0", "isGateway": true, "ipMasq": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": "$work/ipam", "ranges": [[{"subnet": "10.244.0.0/24", "rangeEnd": "10.244.0.249"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
CONFIG
start containerd containerd --config "$work/conf/containerd.toml"
await "containerd responds" 30 ctr --address /run/containerd/containerd.sock version

echo 'int pause(void); int main(void) { for (;;) pause(); }' >"$work/conf/pause.c"
cc -static -Os -o "$work/conf/pause" "$work/conf/pause.c"
"$here/../../release/oci-archive.sh" "$work/conf/pause.tar" docker.io/library/pause:node "$(dpkg --print-architecture)" /pause pause="$work/conf/pause":0755 >/dev/null
for archive in "$work/conf/pause.tar" ${NODE_IMAGES:-}; do
  ctr --address /run/containerd/containerd.sock --namespace k8s.io images import "$archive" >>"$work/logs/import.log" 2>&1 || { cat "$work/logs/import.log" >&2; exit 1; }
done

cat >"$work/conf/kubelet.yaml" <<CONFIG
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
cgroupRoot: /$NODE_CGROUP
cgroupsPerQOS: true
enforceNodeAllocatable: []
failCgroupV1: false
failSwapOn: false
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
evictionHard: {memory.available: 10Mi, nodefs.available: 0.1%, imagefs.available: 0.1%, nodefs.inodesFree: 0.1%}
resolvConf: ""
podLogsDir: $work/logs/pods
CONFIG
for controller in /sys/fs/cgroup/*/; do
  if [ -e "$controller/cgroup.procs" ]; then mkdir -p "$controller/$NODE_CGROUP"; fi
done
if [ -e "/sys/fs/cgroup/cpuset/$NODE_CGROUP" ]; then
  for file in cpuset.cpus cpuset.mems; do
    cat "/sys/fs/cgroup/cpuset/$file" >"/sys/fs/cgroup/cpuset/$NODE_CGROUP/$file"
  done
fi
start kubelet "$NODE_ASSETS/kubelet" --config="$work/conf/kubelet.yaml" --kubeconfig="$KUBECONFIG" --root-dir="$work/kubelet" \
  --hostname-override=node --node-ip=192.168.199.1 --cert-dir="$work/conf/kubelet-pki" "${gates[@]}"
cat >"$work/conf/proxy.yaml" <<CONFIG
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: iptables
hostnameOverride: node
clusterCIDR: 10.244.0.0/16
clientConnection: {kubeconfig: '$KUBECONFIG'}
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
iptables: {syncPeriod: 1s, minSyncPeriod: 0s}
CONFIG
await "the node is registered" 60 "$KUBECTL" get node node
start kube-proxy "$NODE_ASSETS/kube-proxy" --config="$work/conf/proxy.yaml"
await "the node is ready" 90 "$KUBECTL" wait --for=condition=Ready node/node --timeout=1s
await "the default ServiceAccount exists" 60 "$KUBECTL" get serviceaccount default
"$@"
