#!/usr/bin/env bash
# Runs all node tests and verifies that they leave the machine unchanged. Requires root.
#
#   tests/node/run.sh BINARIES [COMMAND...]
#
# BINARIES is a directory with the static executables kubesup and examples/demo, and with examples/manual.
# If it has the images kubesup.tar and kubesup-demo.tar, the node uses them instead of packing a release.
# If you pass COMMAND, the script runs only that command, on a node with the images loaded. NODE_COUNT sets the
# number of nodes for that command.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$here/../..
binaries=$(realpath "$1")
[ "$(id -u)" = 0 ] || { echo "cannot run the node tests: root is required" >&2; exit 1; }
exec 8>"${TMPDIR:-/tmp}/kubesup-node.lock"
flock --nonblock 8 || { echo "waiting for another test node on this machine to stop" >&2; flock 8; }
export NODE_LOCKED=yes
"$here/install.sh"
lacking=$("$here/possible.sh") || { echo "cannot run a node: $lacking; use a virtual machine or a privileged container" >&2; exit 1; }
images=$(mktemp -d)
trap 'rm -rf "$images"' EXIT

# A node writes to these directories by default. Skip nonempty directories, which belong to another runtime.
unused=()
for dir in /var/lib/kubelet /var/lib/containerd /var/lib/cni /opt/containerd /run/containerd /var/log/pods /var/log/containers; do
  [ -n "$(ls -A "$dir" 2>/dev/null)" ] || unused+=("$dir")
done
# Prints the resources that a test node could leak. Matching by name ignores other container runtimes on the machine.
# Mount and cgroup paths contain kubesup-node. Routes and rules refer to the link and address that node.sh creates.
machine_state() {
  echo "# mounts"
  grep kubesup-node /proc/self/mountinfo || true
  echo "# links, routes and rules"
  { ip -o link && ip route && iptables-save; } | { grep -E '\bnode[01]\b|192\.168\.199\.' || true; } | sort
  echo "# cgroups"
  find /sys/fs/cgroup -type d | grep -i kubesup-node || true
  echo "# settings"
  for file in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes net/ipv4/ip_forward; do
    echo "$file $(cat "/proc/sys/$file")"
  done
  echo "# processes"
  # The node's name appears in the environment of node processes and in the cgroup of container processes.
  grep -lsaE 'NODE_CGROUP=kubesup-node-|:/kubesup-node-' /proc/[0-9]*/{environ,cgroup} || true
  echo "# directories"
  find "${TMPDIR:-/tmp}" -maxdepth 1 -name 'kubesup-node.*' | sort
  for dir in "${unused[@]}"; do
    if [ -e "$dir" ]; then find "$dir" -maxdepth 1 | sort; fi
  done
}
assert_no_leaks() { # DESCRIPTION of the previous step
  machine_state >"$images/after"
  diff "$images/before" "$images/after" || { echo "FAILED: the machine state changed after $1" >&2; exit 1; }
  echo "ok - the machine state is unchanged after $1"
}

NODE_KUBESUP_TAG=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -1)
export NODE_KUBESUP_TAG
started=$SECONDS
busybox=$("$root/release/busybox.sh")
# An image that runs as root, with basic commands.
mkdir "$images/bin" "$images/none"
for applet in awk cat chmod chown grep httpd id ln mkdir mv rm sleep start-stop-daemon stat wc; do ln -s sh "$images/bin/$applet"; done
"$root/release/oci-archive.sh" "$images/orphans.tar" docker.io/library/orphans:node "$(dpkg --print-architecture)" /bin/kubesup --user 0 \
  bin="$images/bin" none="$images/none" bin/kubesup="$binaries/kubesup":0755 bin/sh="$busybox":0755
# This comparison needs neither the release nor the other images, which are slow to compress.
if [ "${2:-}" -ef "$here/compare/failover.py" ]; then
  sentinel=$("$here/rootfs.sh" sentinel SIGTERM /usr/bin/redis-server redis-server redis-sentinel grep sed util-linux)
  install "$binaries/kubesup" "$images"
  machine_state >"$images/before"
  NODE_COUNT=3 NODE_KUBESUP=$images/kubesup NODE_IMAGES="$images/orphans.tar $sentinel" "$here/node.sh" "${@:2}"
  assert_no_leaks "$2"
  exit 0
fi
if [ -e "$binaries/kubesup.tar" ]; then
  cp "$binaries"/kubesup{,-demo}.tar "$images"
  export NODE_KUBESUP=$binaries/kubesup
else
  "$root/release/images.sh" "$binaries" "$images"
  # Install kubesup from the files of a release, as in docs/how-to/install.md. The tests expect the default image name.
  artifacts=$images/target/artifacts
  REGISTRY='' REPOSITORY='' "$root/release/make.sh" --no-sbom "$binaries" "$artifacts"
  cp "$artifacts"/kubesup-*.oci.tar "$images/kubesup.tar"
  # Run the page's commands that install the binary, in a temporary home directory.
  sed -n -E "s/amd64/$(dpkg --print-architecture)/g; s/^ +((tar|install|ln) -.*)/\1/p" "$root/docs/how-to/install.md" |
    (cd "$images" && HOME=$images bash -e)
  export NODE_KUBESUP=$images/.local/bin/kubesup
  "$images/.local/bin/kubectl-kubesup" --version
fi
# The target image of the rollout differs only by an environment variable.
"$root/release/oci-archive.sh" "$images/next.tar" docker.io/library/kubesup-demo:next "$(dpkg --print-architecture)" /bin/kubesup --env DEMO=next \
  bin/kubesup="$binaries/kubesup":0755 bin/demo="$binaries/examples/demo":0755 bin/sh="$busybox":0755 \
  demo/default.toml="$root/examples/demo/default.toml" demo/config="$root/examples/demo/config" demo/hooks="$root/examples/demo/hooks"
export NODE_IMAGES="$images/kubesup.tar $images/kubesup-demo.tar $images/next.tar $images/orphans.tar"
# Unpacks the programs for tests/node/stock/registry.sh, because the node has no network.
prepare_registry() { # [PROGRAM...], to unpack in addition
  NODE_IMAGE_TOOLS=$("$root/tests/tools/programs.sh" docker-registry skopeo "$@")
  export NODE_IMAGE_TOOLS
}
# Builds Helm and the image for examples/chart.
prepare_example() {
  HELM=$("$root/tests/tools/install.py" helm)
  NODE_HELM_4=$("$root/tests/tools/install.py" helm@4)
  export HELM NODE_HELM_4
  example_images="$images/kubesup.tar $("$here/rootfs.sh" nginx SIGQUIT /usr/sbin/nginx nginx)"
}
# Builds Helm and the images for tests/node/readme.sh.
prepare_readme() {
  prepare_example
  prepare_registry
  NODE_NGINX=$("$here/stock/image.sh" nginx)
  NODE_BUSYBOX=$("$here/stock/image.sh" busybox)
  NODE_BROKEN=$("$here/stock/image.sh" broken)
  NODE_UNBOUND=$("$here/rootfs.sh" unbound SIGTERM /usr/sbin/unbound unbound busybox)
  export NODE_NGINX NODE_BUSYBOX NODE_BROKEN NODE_UNBOUND
  # Also load the registry's images in advance. Unpacking one on a busy node delays every other pull.
  readme_images="$example_images $images/kubesup-demo.tar $NODE_NGINX $NODE_BUSYBOX $NODE_BROKEN $NODE_UNBOUND"
}
# Builds Helm and the images for tests/node/compare/programs.
prepare_comparison() {
  prepare_example
  "$here/rootfs.sh" prometheus SIGTERM /usr/bin/prometheus prometheus >"$images/prometheus" &
  haproxy=$("$here/rootfs.sh" haproxy SIGTERM /usr/sbin/haproxy haproxy)
  nats=$("$here/rootfs.sh" nats SIGTERM /usr/sbin/nats-server nats-server)
  redis=$("$here/rootfs.sh" redis SIGTERM /usr/bin/redis-server redis-server)
  stock_nginx=$("$here/stock/image.sh" nginx)
  wait $!
  comparison_images="$example_images $haproxy $nats $redis $stock_nginx $(cat "$images/prometheus")"
}
# Builds the images for tests/node/stock.sh. The name of a test starts with the name of its image, which can have
# several tags.
prepare_stock() { # [TEST...]
  local name directory archive
  if [[ $# = 0 || $* == *podman* ]]; then prepare_registry podman conmon; else prepare_registry; fi
  [ $# -gt 0 ] || set -- nginx httpd haproxy redis mosquitto static unprivileged shell
  HELM=$("$root/tests/tools/install.py" helm)
  export HELM NODE_STOCK=$images/stock
  mkdir "$NODE_STOCK"
  for name in "${@%%-*}"; do
    for directory in "$here/stock/images/$name"*; do
      archive=$("$here/stock/image.sh" "${directory##*/}")
      ln -sf "$archive" "$NODE_STOCK/${directory##*/}.tar"
    done
  done
  stock_images=$(echo "$NODE_STOCK"/*)
}
# Builds the images of the packages in tests/node/habitat.
prepare_habitat() {
  proxy=$("$here/habitat/image.sh" proxy "$images")
  database=$("$here/habitat/image.sh" database "$images")
  habitat_images="$images/kubesup.tar $proxy $database"
}
# Builds the image for tests/node/agent.sh.
prepare_agent() {
  prepare_registry
  NODE_UNBOUND=$("$here/rootfs.sh" unbound SIGTERM /usr/sbin/unbound unbound ldnsutils busybox)
  export NODE_UNBOUND
}
prepare_etcd() { etcd=$("$here/rootfs.sh" etcd SIGTERM /usr/bin/etcd etcd-server etcd-client grep sed); }
machine_state >"$images/before"
if [ $# -gt 1 ]; then
  shift
  if [ "$1" -ef "$here/compare/edits_and_binds.py" ]; then
    prepare_comparison
    NODE_IMAGES=$comparison_images
  elif [ "$1" -ef "$here/etcd.sh" ]; then
    prepare_etcd
    NODE_IMAGES=$etcd
  elif [ "$1" -ef "$here/agent.sh" ]; then
    prepare_agent
    export NODE_COUNT=3 NODE_IMAGES="$images/kubesup.tar $NODE_UNBOUND"
  elif [ "$1" -ef "$here/habitat.sh" ]; then
    prepare_habitat
    NODE_IMAGES=$habitat_images
  elif [ "$1" -ef "$here/readme.sh" ]; then
    prepare_readme
    NODE_IMAGES=$readme_images
  elif [ "$1" -ef "$here/../release/cgroup-v2.sh" ]; then
    prepare_stock nginx
    NODE_KERNEL=$("$here/kernel.sh")
    export NODE_KERNEL NODE_IMAGES="$images/kubesup.tar $stock_images"
  elif [ "$1" -ef "$here/stock.sh" ]; then
    prepare_stock "${@:2}"
    NODE_IMAGES="$images/kubesup.tar $stock_images"
  elif [ "$1" -ef "$here/stock/with-habitat.sh" ]; then
    prepare_habitat
    prepare_stock "${@:2}"
    NODE_IMAGES="$habitat_images $stock_images"
  fi
  "$here/node.sh" "$@"
  assert_no_leaks "$1"
  exit 0
fi

echo "# the demo"
"$here/node.sh" "$here/demo.sh"
assert_no_leaks "the demo tests"

echo "# the demo, restricted"
DEMO_RESTRICTED=yes "$here/node.sh" "$here/demo.sh"
assert_no_leaks "the restricted demo tests"

echo "# name resolution in an image with another C library"
"$here/resolver.sh" "$binaries/kubesup"

echo "# frozen volume"
[ -e /dev/loop-control ] || { echo "cannot test a frozen volume: /dev/loop-control does not exist; run modprobe loop" >&2; exit 1; }
unshare --mount "$here/frozen-volume.sh" "$binaries/kubesup"
assert_no_leaks "the frozen volume test"

echo "# unmodified images, restricted"
nginx=$("$here/rootfs.sh" nginx SIGQUIT /usr/sbin/nginx nginx)
redis=$("$here/rootfs.sh" redis SIGTERM /usr/bin/redis-server redis-server)
# The distribution's PostgreSQL major version.
POSTGRESQL=$(apt-cache depends postgresql | sed -n 's/.*Depends: postgresql-\([0-9]*\)$/\1/p' | head -1)
export POSTGRESQL
postgres=$("$here/rootfs.sh" postgres SIGINT "/usr/lib/postgresql/$POSTGRESQL/bin/postgres" "postgresql-$POSTGRESQL")
NODE_IMAGES="$images/kubesup.tar $nginx $redis $postgres" "$here/node.sh" "$here/unmodified.sh"
assert_no_leaks "the unmodified image tests"

echo "# the README and the guides"
prepare_readme
NODE_IMAGES=$readme_images "$here/node.sh" "$here/readme.sh"
assert_no_leaks "the README and the guides"

echo "# projects with the layouts of official images"
prepare_stock
NODE_IMAGES="$images/kubesup.tar $stock_images" "$here/node.sh" "$here/stock.sh"
assert_no_leaks "the tests of the official layouts"

echo "# edits to HAProxy and nginx under load"
haproxy=$("$here/rootfs.sh" haproxy SIGTERM /usr/sbin/haproxy haproxy)
NODE_IMAGES="$haproxy $nginx" "$here/node.sh" "$here/edits.sh"
assert_no_leaks "the edit tests"

echo "# Habitat packages"
prepare_habitat
NODE_IMAGES=$habitat_images "$here/node.sh" "$here/habitat.sh"
assert_no_leaks "the Habitat tests"

echo "# a node agent on three nodes"
prepare_agent
NODE_COUNT=3 NODE_IMAGES="$images/kubesup.tar $NODE_UNBOUND" "$here/node.sh" "$here/agent.sh"
assert_no_leaks "the node agent tests"

echo "# the etcd example"
prepare_etcd
NODE_IMAGES=$etcd "$here/node.sh" "$here/etcd.sh"
assert_no_leaks "the etcd tests"

echo "# orphans"
NODE_IMAGES=$images/orphans.tar "$here/node.sh" "$here/orphans.sh"
assert_no_leaks "the orphan test"

echo "# a hostile program under a root supervisor"
NODE_IMAGES="$images/kubesup.tar $images/orphans.tar" "$here/node.sh" "$here/isolation.sh"
assert_no_leaks "the isolation test"

status=0
"$here/node.sh" bash -c 'exit 7' || status=$?
[ $status = 7 ] || { echo "FAILED: a failing command exited with status $status, expected 7" >&2; exit 1; }
assert_no_leaks "a failed command"

# Interrupt the node while a Pod is running: with SIGTERM, like a CI system, and with SIGINT to the process group, like
# Ctrl-C. A background job ignores SIGINT by default, so env restores the default action.
for signal in TERM INT; do
  rm -f "$images/pod-ready"
  setsid env --default-signal=INT "$here/node.sh" bash -c '"$KUBECTL" run demo --image=kubesup-demo --image-pull-policy=IfNotPresent -- run -f /demo --package /demo &&
    "$KUBECTL" wait --for=condition=Ready pod/demo --timeout=60s && touch "$0" && sleep 1000' "$images/pod-ready" >"$images/interrupted.log" 2>&1 &
  interrupted=$!
  deadline=$((SECONDS + 120))
  until [ -e "$images/pod-ready" ]; do
    [ $SECONDS -lt $deadline ] && kill -0 $interrupted || { cat "$images/interrupted.log" >&2; echo "FAILED: no Pod to interrupt" >&2; exit 1; }
    sleep 0.2
  done
  machine_state >"$images/during"
  grep -q /environ "$images/during" && grep -q '/cgroup$' "$images/during" ||
    { kill $interrupted; echo "FAILED: the leak check does not detect the processes of a running node" >&2; exit 1; }
  if [ $signal = INT ]; then kill -INT -- -$interrupted; else kill -TERM $interrupted; fi
  status=0
  wait $interrupted || status=$?
  [ $status = $((128 + $(kill -l $signal))) ] || { cat "$images/interrupted.log" >&2; echo "FAILED: the node exited with status $status after SIG$signal" >&2; exit 1; }
  assert_no_leaks "SIG$signal with a running Pod"
done
echo "the node tests took $((SECONDS - started)) s"
