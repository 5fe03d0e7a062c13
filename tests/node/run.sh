#!/usr/bin/env bash
# All tests on a node, and the proof that the machine is afterwards what it was.
#
#   tests/node/run.sh BINARIES [COMMAND...]     a directory with the static programs kubesup and examples/demo; as root
#
# With a command it is only that, on a node that has the images.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$here/../..
binaries=$(realpath "$1")
[ "$(id -u)" = 0 ] || { echo "cannot test on a node: it takes root" >&2; exit 1; }
exec 8>"${TMPDIR:-/tmp}/kubesup-node.lock"
flock --nonblock 8 || { echo "waiting for another node on this machine to end" >&2; flock 8; }
export NODE_LOCKED=yes NODE_KUBESUP=$binaries/kubesup
"$here/install.sh"
images=$(mktemp -d)
trap 'rm -rf "$images"' EXIT

# Where a node writes unless it is kept from it. One that has something in it is another runtime's.
unused=()
for folder in /var/lib/kubelet /var/lib/containerd /var/lib/cni /opt/containerd /run/containerd /var/log/pods /var/log/containers; do
  [ -n "$(ls -A "$folder" 2>/dev/null)" ] || unused+=("$folder")
done
# What a node of ours could leave, each known by its name: another container runtime on the machine may do as it likes meanwhile.
# All its mounts and cgroups have kubesup-node in their paths; its link and its address are in node.sh, and its rules lead there.
state() {
  echo "# mounts"
  grep kubesup-node /proc/self/mountinfo || true
  echo "# links, routes and rules"
  { ip -o link; ip route; iptables-save; } 2>/dev/null | grep -E '\bnode[01]\b|192\.168\.199\.' | sort || true
  echo "# cgroups"
  find /sys/fs/cgroup -type d | grep -i kubesup-node || true
  echo "# settings"
  for file in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes net/ipv4/ip_forward; do
    echo "$file $(cat "/proc/sys/$file")"
  done
  echo "# processes"
  # The node's own have its name in their environment, those of its containers in their cgroups.
  grep -lsaE 'NODE_CGROUP=kubesup-node-|:/kubesup-node-' /proc/[0-9]*/{environ,cgroup} || true
  echo "# folders"
  find "${TMPDIR:-/tmp}" -maxdepth 1 -name 'kubesup-node.*' | sort
  for folder in "${unused[@]}"; do
    if [ -e "$folder" ]; then find "$folder" -maxdepth 1 | sort; fi
  done
}
left() { # what has been done
  state >"$images/after"
  diff "$images/before" "$images/after" || { echo "FAILED: after $1 the machine is not what it was" >&2; exit 1; }
  echo "ok - after $1 the machine is what it was"
}

began=$SECONDS
"$root/image/make.sh" "$binaries" "$images"
# The image that the rollout goes to: the same with one more variable.
busybox=$("$root/image/busybox.sh")
"$root/image/archive.sh" "$images/next.tar" docker.io/library/kubesup-demo:next "$(dpkg --print-architecture)" /bin/kubesup --env DEMO=next \
  bin/kubesup="$binaries/kubesup":0755 bin/demo="$binaries/examples/demo":0755 bin/sh="$busybox":0755 \
  demo/default.toml="$root/examples/demo/default.toml" demo/config="$root/examples/demo/config" demo/hooks="$root/examples/demo/hooks"
export NODE_IMAGES="$images/kubesup.tar $images/kubesup-demo.tar $images/next.tar"
state >"$images/before"
if [ $# -gt 1 ]; then
  shift
  "$here/node.sh" "$@"
  left "$1"
  exit 0
fi

echo "# the demo"
"$here/node.sh" "$here/story.sh"
left "the tests"

echo "# the demo, restricted"
STORY_RESTRICTED=yes "$here/node.sh" "$here/story.sh"
left "the tests, restricted"

echo "# a volume that stands still"
if [ -e /dev/loop-control ]; then
  unshare --mount "$here/frozen.sh" "$binaries/kubesup"
else
  echo "NOT TESTED beside a volume that stands still: this machine has no loop devices" >&2
fi
left "a volume that stood still"

echo "# unmodified images, restricted"
KUBESUP_VERSION=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -1)
export KUBESUP_VERSION
nginx=$("$here/rootfs.sh" nginx SIGQUIT /usr/sbin/nginx nginx)
redis=$("$here/rootfs.sh" redis SIGTERM /usr/bin/redis-server redis-server)
# Which one the distribution has.
POSTGRESQL=$(apt-cache depends postgresql | sed -n 's/.*Depends: postgresql-\([0-9]*\)$/\1/p' | head -1)
export POSTGRESQL
postgres=$("$here/rootfs.sh" postgres SIGINT "/usr/lib/postgresql/$POSTGRESQL/bin/postgres" "postgresql-$POSTGRESQL")
NODE_IMAGES="$images/kubesup.tar $nginx $redis $postgres" "$here/node.sh" "$here/unmodified.sh"
left "the unmodified images"

echo "# orphans"
mkdir "$images/bin" "$images/none"
for applet in awk cat grep sleep wc; do ln -s sh "$images/bin/$applet"; done
"$root/image/archive.sh" "$images/storm.tar" docker.io/library/storm:node "$(dpkg --print-architecture)" /bin/kubesup --user 0 \
  bin="$images/bin" none="$images/none" bin/kubesup="$binaries/kubesup":0755 bin/sh="$busybox":0755 bin/tini="$(command -v tini-static)":0755
NODE_IMAGES=$images/storm.tar "$here/node.sh" "$here/storm.sh"
left "the storms"

status=0
"$here/node.sh" bash -c 'exit 7' || status=$?
[ $status = 7 ] || { echo "FAILED: a failing command ended with $status instead of 7" >&2; exit 1; }
left "a failure"

# Interrupted while a Pod runs: by TERM, as a CI does it, and by INT to the whole group, as ctrl-C does. A shell's background job
# ignores INT until that is undone.
for signal in TERM INT; do
  rm -f "$images/runs"
  setsid env --default-signal=INT "$here/node.sh" bash -c '"$KUBECTL" run demo --image=kubesup-demo --image-pull-policy=IfNotPresent -- run -f /demo --package /demo &&
    "$KUBECTL" wait --for=condition=Ready pod/demo --timeout=60s && touch "$0" && sleep 1000' "$images/runs" >"$images/interrupted.log" 2>&1 &
  interrupted=$!
  deadline=$((SECONDS + 120))
  until [ -e "$images/runs" ]; do
    [ $SECONDS -lt $deadline ] && kill -0 $interrupted || { cat "$images/interrupted.log" >&2; echo "FAILED: no Pod to interrupt" >&2; exit 1; }
    sleep 0.2
  done
  state >"$images/meanwhile"
  grep -q /environ "$images/meanwhile" && grep -q '/cgroup$' "$images/meanwhile" ||
    { kill $interrupted; echo "FAILED: the processes of a node that runs are not seen, and so none that it leaves would be" >&2; exit 1; }
  if [ $signal = INT ]; then kill -INT -- -$interrupted; else kill -TERM $interrupted; fi
  status=0
  wait $interrupted || status=$?
  [ $status = $((128 + $(kill -l $signal))) ] || { cat "$images/interrupted.log" >&2; echo "FAILED: a node that got $signal ended with $status" >&2; exit 1; }
  left "$signal with a Pod running"
done
echo "the tests on a node took $((SECONDS - began)) s"
