# shellcheck shell=bash
# Defines the variables and functions that the node tests share. A script sets the variables and replaces `diagnose`
# after it has sourced this file.
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck disable=SC2034 # The sourcing script uses it.
root=$(cd "$here/../.." && pwd)
# The namespace for `k`. If it is empty, kubectl uses the current context.
namespace=
# The name with which `fail` starts its message.
suite=
# The seconds between two attempts of `await` and `await_success`.
interval=0.1
# The timeout of `await_success`, in seconds.
success_timeout=120

# Results

pass() { echo "ok - $* (at $SECONDS s)"; } # MESSAGE
fail() { # MESSAGE
  echo "FAILED: ${suite:+$suite: }$*" >&2
  diagnose >&2 || true
  exit 1
}
# Prints the state that explains a failure. An error in one command does not stop the others.
diagnose() {
  k get pods -o wide
  show_logs
  k get events --sort-by=.lastTimestamp 2>/dev/null | tail -n 12
}
show_logs() { # [FLAG...], which select the Pods
  local pod
  for pod in $(k get pods "$@" -o name); do
    echo "--- $pod"
    k logs "$pod" --all-containers --tail=40
  done
}

# Waiting

# Evaluates shell code until it succeeds. The code runs in the current shell, so it can set variables.
await() { # DESCRIPTION SECONDS CONDITION
  local deadline=$((SECONDS + $2))
  until eval "$3" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "timed out after $2 s waiting until $1"
    sleep "$interval"
  done
}
# Runs a command in a subshell until it succeeds. After a timeout, the message includes the command's last output.
await_success() { # DESCRIPTION COMMAND...
  local deadline=$((SECONDS + success_timeout)) output
  until output=$("${@:2}" 2>&1); do
    [ $SECONDS -lt $deadline ] || fail "timed out waiting until $1: $output"
    sleep "$interval"
  done
}

# The cluster

k() { "$KUBECTL" ${namespace:+"--namespace=$namespace"} "$@"; }
each_pod() { k get pods "${@:2}" -o "jsonpath={range .items[*]}$1{'\n'}{end}"; } # TEMPLATE [FLAG...]
# Prints the UID and the restart count of each Pod. The output changes if a Pod is replaced or its container restarts.
containers() { each_pod '{.metadata.uid} {.status.containerStatuses[0].restartCount}' "$@"; } # [FLAG...]
# Prints kubesup's response for a path that the network cannot read, regardless of the HTTP status.
forwarded_get() ( # POD PATH
  local port
  exec 6< <(exec "$KUBECTL" ${namespace:+"--namespace=$namespace"} port-forward --address=127.0.0.1 "pod/$1" :9631)
  # shellcheck disable=SC2064 # The trap needs the current value of $!.
  trap "kill $! 2>/dev/null || true" EXIT
  read -r -t 30 port <&6 || exit
  port=${port#*:}
  curl -sS --max-time 5 "http://127.0.0.1:${port%% *}/$2"
)

# Kills the API server, and waits until it is down.
stop_api_server() {
  local server
  server=$(pgrep -x kube-apiserver)
  mapfile -d '' -t api_server_command <"/proc/$server/cmdline"
  kill -KILL "$server"
  await "the API server is down" 10 '! k get --raw /livez --request-timeout=2s'
}
# Starts the API server after `stop_api_server`, and waits until it is ready.
start_api_server() {
  "${api_server_command[@]}" >>"$NODE_WORK/logs/kube-apiserver.log" 2>&1 &
  await "the API server is ready again" 90 'k get --raw /readyz'
}

# Creates the network namespace "client" on the bridge, from which clients connect as a Pod does. The bridge exists
# after the first Pod has started.
create_client_network() {
  [ ! -e /run/netns/client ] || return 0
  mkdir -p /run/netns
  ip netns add client
  ip link add client0 type veth peer name client1
  ip link set client0 master cni0 up
  ip link set client1 netns client
  ip -n client address add 10.244.0.254/24 dev client1
  ip -n client link set client1 up
  ip -n client route add default via 10.244.0.1
}
