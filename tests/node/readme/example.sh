# Runs the README's example under load. Sourced by demo-node.sh, readme.sh and record.sh.
# The functions use the current directory for their files, and the namespace of the current context.
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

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
# The commands of step 1 create the Role, install the chart, release a typo, undo it, scale up and wait for the new Pod.
mapfile -t commands < <(block README.md sh 1)
# The commands of step 2 release the new annotations, release a typo and wait for the rollout.
mapfile -t reload_commands < <(block README.md sh 2)
[ ${#commands[@]} = 6 ] && [ ${#reload_commands[@]} = 3 ] ||
  { echo "invalid example in README.md: expected six commands in the first sh block, and three in the second" >&2; exit 1; }

# Changes to a new directory that has the examples and the page's values.yaml.
enter_directory() { # DIRECTORY PAGE
  mkdir "$1"
  cd "$1"
  ln -s "$root/examples" examples
  block "$2" yaml 1 >values.yaml
}
# Appends the annotations in the page's second yaml block to values.yaml, which must end with its annotations.
add_reload_annotations() { # PAGE
  block "$1" yaml 2 | sed -n 's/^ *kubesup\.dev/  kubesup.dev/p' | grep . >>values.yaml || fail "$1 has no second block with annotations"
}

# Puts the clients in PATH, and installs the policy. Must run on the node.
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
  kubectl apply -f "$NODE_POLICY" >/dev/null
  await_success "the policy is active" policy_is_active
}
policy_is_active() {
  kubectl run probe --image=probe --labels=kubesup.dev/inject=true --dry-run=server -o yaml --command -- true | grep -- --injected
}

has_endpoint() { on-node iptables-save -t nat | grep -- "\"$1/web:http\" .*-j DNAT"; } # NAMESPACE
# Sends requests through the Service in the background, from the moment that it has an endpoint.
start_load() { # NAMESPACE
  : >requests
  {
    await_success "the Service has an endpoint" has_endpoint "$1"
    exec on-node python3 "$root/tests/node/readme/load.py" "$(kubectl get service web -o 'jsonpath={.spec.clusterIP}')"
  } >>requests &
  load=$!
}
count_requests() {
  awk '{ count[$1]++ } END { printf "Requests through the Service: %d succeeded, %d failed\n", count["ok"], count["failed"] }' requests
}
