#!/usr/bin/env bash
# Runs the arm64 binary under qemu: first the demo without a cluster, and then the README on a node. Requires root.
#
#   tests/release/cross.sh tests/release/arm64.sh BINARIES
#
# The demo must start, reload an edit and stop, with page sizes of 4 and 64 KiB. On the node, the command and the Pods
# connect to the API server with TLS. The kernel, nginx and the shell remain amd64, so the test cannot detect a bug in
# memory ordering. While the test runs, qemu is registered with binfmt_misc.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../node/lib.sh"
[ $# = 2 ] || exec unshare --mount "$0" "$(realpath "$1")" --inside
binaries=$1 suite=arm64
cd "$root"
. release/common.sh
work=$(mktemp -d)
binfmt=/proc/sys/fs/binfmt_misc
cleanup() {
  [ -z "${sandbox:-}" ] || kill -KILL "$sandbox" 2>/dev/null || true
  [ ! -e $binfmt/kubesup-$$ ] || echo -1 >$binfmt/kubesup-$$
  rm -rf "$work"
}
trap cleanup EXIT
diagnose() { [ ! -e "$work/log" ] || cat "$work/log"; }

require_static "$binaries/kubesup"
alignment=$(readelf --wide --segments "$binaries/kubesup" | awk '$1 == "LOAD" { print $NF }' | sort -u)
[ "$alignment" = 0x10000 ] || fail "a kernel with 64 KiB pages cannot load segments with the alignment $alignment"
pass "the binary is static, and its segments are aligned to 64 KiB"

# The kernel now starts arm64 programs with qemu, even in a container.
qemu=$(command -v qemu-aarch64-static) || fail "qemu-aarch64-static is not in PATH; run make rehearse PART=arm64"
mount -t binfmt_misc binfmt_misc $binfmt
sed "s|^:qemu-aarch64:|:kubesup-$$:|; s|:/usr/|:${qemu%/bin/*}/|" "${qemu%/bin/*}/lib/binfmt.d/qemu-aarch64.conf" >$binfmt/register

get() { nsenter --target "$sandbox" --net curl -fsS --noproxy '*' --max-time 5 "http://127.0.0.1:$1"; } # PORT/PATH
test_demo() { # PAGE_SIZE
  local demo=$work/demo-$1 before status=0
  cp -r examples/demo "$demo"
  # qemu 7.2 rejects PR_SET_CHILD_SUBREAPER, so kubesup must be PID 1.
  QEMU_PAGESIZE=$1 PATH=$binaries/examples:$PATH unshare --net --pid --mount-proc --kill-child --wd "$work" \
    sh -c 'ip link set lo up && exec "$@"' sh "$binaries/kubesup" run -f "$demo" --root "$work/root-$1" &>"$work/log" &
  sandbox=$!
  await "the demo is ready" 120 'get 9631/readyz && get 8080/ | grep "Hello from a ConfigMap"'
  before=$(get 9631/services | jq -e '.[0].process.pid')
  sed -i 's/Hello from a ConfigMap/Bonjour/' "$demo/config-map.yaml"
  await "the demo serves the edit" 60 'get 8080/ | grep Bonjour'
  [ "$(get 9631/services | jq '.[0].process.pid')" = "$before" ] || fail "the edit restarted the program"
  kill -TERM "$(pgrep --parent $sandbox)"
  await "kubesup has exited" 60 '! kill -0 $sandbox'
  wait $sandbox || status=$?
  sandbox=
  [ $status = 0 ] || fail "kubesup exited with status $status after SIGTERM"
  grep -q "the demo has stopped" "$work/log" || fail "post-stop did not run"
  pass "the demo starts, reloads an edit and stops with a page size of $1"
}
test_demo 4096
test_demo 65536

# The node runs only images that claim to be amd64. The shell is the only amd64 program in them.
install -D -t "$work/node/examples" "$binaries/examples/demo"
install "$binaries/kubesup" "$work/node"
files=(bin/kubesup="$binaries/kubesup":0755)
release/oci-archive.sh "$work/node/kubesup.tar" "docker.io/library/kubesup:$version" amd64 /bin/kubesup "${files[@]}"
files+=(bin/demo="$binaries/examples/demo":0755 bin/sh="$(release/busybox.sh)":0755)
for file in default.toml config hooks; do files+=("demo/$file=examples/demo/$file"); done
release/oci-archive.sh "$work/node/kubesup-demo.tar" docker.io/library/kubesup-demo:latest amd64 /bin/kubesup "${files[@]}"
# qemu's translated code counts toward the example's memory limit. Only this mount namespace sees the higher limit.
sed 's/memory: 100Mi/memory: 400Mi/' examples/demo/stateful-set.yaml >"$work/stateful-set.yaml"
mount --bind "$work/stateful-set.yaml" examples/demo/stateful-set.yaml
tests/node/run.sh "$work/node" tests/node/readme.sh example project
