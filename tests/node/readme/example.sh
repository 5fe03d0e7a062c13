# shellcheck shell=bash
# Runs the example chart under load. Sourced by demo-node.sh, readme.sh, guide.sh and record.sh.
# The functions use the current directory for their files, and the namespace of the current context.
# shellcheck source=tests/node/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

chart_page=examples/chart/README.md
interval=0.5
success_timeout=180
# readme.sh runs outside the node, so use the wrapper that prepare_node puts in PATH.
k() { kubectl "$@"; }
diagnose() { k get pods && k logs --selector=app=web --prefix --tail=20; }

# Prints one of a page's code blocks in a language, without the indentation of its fence. The first block has number 1.
block() { # PAGE LANGUAGE NUMBER
  awk -v fence="\`\`\`$2" -v number="$3" '
    column && $1 == "```" { exit }
    column { print substr($0, column) }
    $1 == fence && ++seen == number { column = index($0, fence) }' "$root/$1"
}
# Prints one of a page's sh blocks with one command on each line, and without comments.
commands_of() { block "$1" sh "$2" | sed -E ':join; /\\$/ { N; s/ *\\\n */ /; b join }; s/  +#.*//'; } # PAGE NUMBER
# The commands for a checksum install the chart, release a typo, delete a Pod and wait for its replacement.
mapfile -t commands < <(commands_of $chart_page 1)
# The commands for a reload release the new values, release a typo and show the error.
mapfile -t reload_commands < <(commands_of $chart_page 2)
[ ${#commands[@]} = 4 ] && [ ${#reload_commands[@]} = 3 ] ||
  { echo "invalid example in $chart_page: expected four commands in the first sh block, and three in the second" >&2; exit 1; }

# Changes to a new directory that has the examples and the page's values.yaml.
enter_directory() { # DIRECTORY PAGE
  mkdir "$1"
  cd "$1" || exit
  ln -s "$root/examples" "$root/manifests" .
  block "$2" yaml 1 >values.yaml
}
# Changes to a new directory and a new namespace, which enforces the restricted Pod Security Standard. By default, the
# user is only the administrator of that namespace.
enter_page() { # NAMESPACE PAGE [USER]
  # shellcheck disable=SC2154 # The sourcing script sets `work`.
  enter_directory "$work/$1" "$2"
  cp "$KUBECONFIG" kubeconfig
  export KUBECONFIG=$PWD/kubeconfig HELM_DATA_HOME=$PWD/helm HELM_CACHE_HOME=$PWD/helm HELM_CONFIG_HOME=$PWD/helm
  kubectl create namespace "$1"
  kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted
  kubectl create serviceaccount "$1" --namespace=default
  kubectl create rolebinding owner --namespace="$1" --clusterrole=admin --serviceaccount="default:$1"
  kubectl config set-credentials owner --token="$(kubectl create token "$1" --namespace=default)"
  kubectl config set-context --current --namespace="$1" --user="${3:-owner}"
} >/dev/null

# Runs a command, and writes its output to the file "output".
expect() { # EXIT_STATUS COMMAND [PATTERN]
  local status=0
  timeout 330 bash -o pipefail -c "$2" >output 2>&1 || status=$?
  [ $status = "$1" ] && { [ $# = 2 ] || grep -qE "$3" output; } ||
    fail "$2: expected status $1 and \"${3:-}\", but got status $status: $(cat output)"
  ! grep -i warning: output | grep -vE "${3:-^$}" || fail "$2 printed an unexpected warning"
}

# Puts the clients in PATH, and provides the image of examples/chart. Must run on the node.
prepare_node() {
  local bin=$NODE_WORK/bin client
  mkdir "$bin"
  # The node has no real authentication, so it must not listen on the machine's network. Instead, a client outside the
  # node enters its network namespace, which requires root.
  cat >"$bin/on-node" <<SCRIPT
#!/usr/bin/env bash
unset HTTP_PROXY HTTPS_PROXY ALL_PROXY http_proxy https_proxy all_proxy
export KUBECACHEDIR=${NODE_WORK@Q}/cache
[ "\$(readlink /proc/self/ns/net)" = "$(readlink /proc/self/ns/net)" ] || set -- nsenter --target $NODE_PID --net "\$@"
exec "\$@"
SCRIPT
  for client in "$KUBECTL" "$HELM" "$NODE_KUBESUP"; do
    printf '#!/usr/bin/env bash\nexec %q %q "$@"\n' "$bin/on-node" "$client" >"$bin/${client##*/}"
  done
  chmod +x "$bin"/*
  chmod 600 "$KUBECONFIG"
  PATH=$bin:$PATH

  # The node cannot pull images, so Debian's nginx takes the name of the official image.
  local image
  local -x CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true
  image=$(ctr --namespace k8s.io images list --quiet | grep '/nginx:node$')
  ctr --namespace k8s.io images tag "$image" "${image%/*}/$(sed -n 's/^image: //p' "$root/examples/chart/values.yaml")" >/dev/null
}

has_endpoint() { on-node iptables-save -t nat | grep -- "\"$1/web:http\" .*-j DNAT"; } # NAMESPACE
# Sends requests through the Service in the background, from the moment that it has an endpoint.
start_load() { # NAMESPACE
  : >requests
  {
    await_success "the Service has an endpoint" has_endpoint "$1"
    exec on-node python3 "$root/tests/node/readme/load.py" "$(kubectl get service web -o 'jsonpath={.spec.clusterIP}')"
  } >>requests &
  # shellcheck disable=SC2034 # The sourcing script uses it.
  load=$!
}
count_requests() {
  awk '{ count[$1]++ } END { printf "Requests through the Service: %d succeeded, %d failed\n", count["ok"], count["failed"] }' requests
}
