# Runs the README's example under load. Sourced by demo-node.sh, readme.sh and record.sh.
# The functions use the current directory for their files, and the namespace of the current context.
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

interval=0.5
success_timeout=180
# readme.sh runs outside the node, so use the wrapper that prepare_node puts in PATH.
k() { kubectl "$@"; }
diagnose() { k get pods && k logs --selector=app=web --prefix --tail=20; }

# Prints the first COUNT code blocks of a language, or all of them, without the indentation of their fences.
blocks() { # PAGE LANGUAGE [COUNT]
  awk -v fence="\`\`\`$2" -v count="${3:-}" '
    column && $1 == "```" { column = 0; if (++seen == count) exit }
    column { print substr($0, column) }
    $1 == fence { column = index($0, fence) }' "$root/$1"
}
# The commands create the Role, install the chart, make a bad edit and wait for the rollout.
mapfile -t commands < <(blocks README.md sh 1)
[ ${#commands[@]} = 4 ] || { echo "invalid example in README.md: expected four commands in the first sh block" >&2; exit 1; }
scale_up='kubectl scale deployment/web --replicas=4 && kubectl rollout status deployment/web'

# Changes to a new directory that has the examples and the page's values.yaml.
enter_directory() { # DIRECTORY PAGE
  mkdir "$1"
  cd "$1"
  ln -s "$root/examples" examples
  blocks "$2" yaml 1 >values.yaml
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
