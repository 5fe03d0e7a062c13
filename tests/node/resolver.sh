#!/usr/bin/env bash
# Tests that the static binary resolves the API server's name without the libraries of an image that has another glibc
# version. Requires root, but no node. All traffic stays in a new network namespace.
#
#   tests/node/resolver.sh KUBESUP
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
if [ $# = 1 ]; then
  "$here/install.sh"
  sysroot=$("$root/tests/tools/install.py" sysroot)
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  # The PID namespace stops the servers when the test ends.
  unshare --net --mount --pid --kill-child "$0" "$1" "$sysroot" "$work"
  exit
fi
sysroot=$2 work=$3 image=$3/image
suite=resolver
diagnose() { tail -n 20 "$work"/{output,reached} "$image"/etc/{hosts,resolv.conf}; }

mkdir -p "$image"/{bin,dev,etc,proc,tmp}
cp "$1" "$image/bin/kubesup"
cp -a "$sysroot"/{lib,lib64} "$image"
# glibc has `files` and `dns` built in. Under another name, the plugin is loaded from the image, like `myhostname`.
cp "$image"/lib/libnss_{files,plugin}.so.2
echo 'hosts: files dns plugin' >"$image/etc/nsswitch.conf"
mount -t proc proc "$image/proc"
# Every container runtime provides these devices.
for device in null random urandom; do
  touch "$image/dev/$device"
  mount --bind "/dev/$device" "$image/dev/$device"
done
openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout /dev/null -out "$image/ca.crt" 2>/dev/null
ip link set lo up

# A substitute for the API server, which records the address that each client connects to. 127.0.1.2 is a name server
# that never responds.
python3 -u - >>"$work/reached" <<'PYTHON' &
import socket
silent = socket.socket(type=socket.SOCK_DGRAM)
silent.bind(("127.0.1.2", 53))
server = socket.create_server(("", 6443))
while True:
    with server.accept()[0] as client:
        print(client.getsockname()[0])
PYTHON
name_server() { # ADDRESS FLAG...
  # With --no-daemon, dnsmasq would serve only one TCP connection at a time.
  dnsmasq --keep-in-foreground --pid-file --log-facility=- --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces \
    --listen-address="$1" "${@:2}" 2>/dev/null &
  await "the name server listens" 30 ": </dev/tcp/$1/53"
}
name_server 127.0.1.1 --local=/#/ --host-record=api.svc.cluster.local,127.0.0.2 --host-record=api.test,127.0.0.3 \
  --host-record=api.test.cluster.local,127.0.0.4 --cname=alias.test,api.test
# Without records or an upstream server, dnsmasq responds with REFUSED.
name_server 127.0.1.3
# This server denies that any name exists.
name_server 127.0.1.4 --local=/#/
await "the server listens" 30 ': </dev/tcp/127.0.0.1/6443'
await "the server accepts" 30 '[ -s "$work/reached" ]'

resolv_conf() { printf '%b\n' "$@" >"$image/etc/resolv.conf"; } # LINE...
# Starts kubesup in the image, and sets `pid`.
start() { # HOST COMMAND ARGUMENT...
  cat >"$image/kubeconfig" <<YAML
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://$1:6443", certificate-authority: /ca.crt}}]
users: [{name: test, user: {token: test}}]
YAML
  truncate --size=0 "$work"/{output,reached}
  env -i PATH="$PATH" POD_NAME=web-0 POD_NAMESPACE=shop chroot "$image" /bin/kubesup "$2" --kubeconfig /kubeconfig "${@:3}" &>"$work/output" &
  pid=$!
}
# Runs a client command, which must not crash.
client() { # HOST
  local status=0
  start "$1" status -l app=web
  wait $pid || status=$?
  [ $status -lt 128 ] || fail "SIG$(kill -l $status) killed the command during the lookup of $1"
}
resolves() { # HOST ADDRESS DESCRIPTION
  client "$1"
  [ "$(sort -u "$work/reached")" = "$2" ] || fail "$3: expected a connection to $2"
  pass "$3"
}

search='search shop.svc.cluster.local svc.cluster.local cluster.local'
resolv_conf 'nameserver 127.0.1.1' "$search" 'options ndots:5'
client missing
grep -q 'no such host' "$work/output" || fail "the command does not report the failed lookup"
pass "a command reports a failed lookup"

start missing run -- /bin/kubesup --version
await "the supervisor reports the failed lookup" 30 'grep "cannot resolve missing:6443" "$work/output"'
for address in 127.0.0.5 127.0.0.6; do
  echo "$address missing" >"$image/etc/hosts"
  await "the supervisor connects to $address" 60 'grep -x $address "$work/reached"'
done
maps=$(<"$image/proc/$pid/maps")
! grep '\.so' <<<"$maps" || fail "the supervisor loaded a library"
kill $pid
wait $pid || true
pass "the supervisor survives a failed lookup, rereads /etc/hosts and loads no library"

resolves api 127.0.0.2 "a short name uses the search domains"
resolves api.test 127.0.0.4 "a name with fewer than ndots dots uses the search domains first"
resolves alias.test 127.0.0.3 "a CNAME record is followed"
resolv_conf '# \xff' 'unknown line' 'nameserver invalid' 'nameserver 127.0.1.1 # comment' "$search ." 'options new ndots:x'
resolves api.test 127.0.0.3 "invalid lines are skipped, and ndots defaults to 1"
resolv_conf 'nameserver 127.0.1.'{2,3,1} 'options timeout:2'
resolves api.test 127.0.0.3 "the next name server is used after a timeout or an error"
resolv_conf 'nameserver 127.0.1.'{1,4} "$search" 'options use-vc'
resolves api 127.0.0.2 "the first name server takes precedence, and TCP works"
printf '# \xff\n127.0.0.7 gateway api\n' >"$image/etc/hosts"
resolves api 127.0.0.7 "/etc/hosts takes precedence over the search domains"
rm "$image/etc/resolv.conf"
resolves api 127.0.0.7 "/etc/hosts works without /etc/resolv.conf"
rm -r "${image:?}"/{etc,lib,lib64}
resolves localhost 127.0.0.1 "localhost works in an empty image"

# Clippy cannot ban a name as the argument of `TcpStream::connect`, or a lookup inside a dependency. The linker keeps this
# message of the standard library only if some code can call its resolver.
! grep -q 'failed to lookup address information' "$1" || fail "the binary can call getaddrinfo; use src/cluster/resolver.rs"
pass "the binary does not contain the standard library's resolver"
