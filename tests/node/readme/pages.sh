# shellcheck shell=bash
# Reads and runs the commands of a documentation page. Sourced by readme.sh.
# The functions use the current directory for their files, and the namespace of the current context.
# shellcheck source=tests/node/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

interval=0.5
success_timeout=180
standard=restricted

# Prints one of a page's code blocks in a language, without the indentation of its fence. The first block has number 1.
block() { # PAGE LANGUAGE NUMBER
  awk -v fence="\`\`\`$2" -v number="$3" '
    column && $1 == "```" { exit }
    column { print substr($0, column) }
    $1 == fence && ++seen == number { column = index($0, fence) }' "$root/$1"
}
# Prints one of a page's sh blocks with one command on each line, and without comments.
commands_of() { # PAGE NUMBER
  block "$1" sh "$2" | sed -E ':join; /\\$/ { N; s/ *\\\n */ /; b join }; s/  +#.*//'
}
run_commands() { # PAGE BLOCK...
  local number
  for number in "${@:2}"; do run_lines "$(commands_of "$1" "$number")"; done
}
run_lines() { # COMMANDS, one on each line
  local step steps
  [ -n "$1" ] || fail "the page lacks the expected commands"
  mapfile -t steps <<<"$1"
  for step in "${steps[@]}"; do expect 0 "$step"; done
}

# Changes to a new directory and a new namespace, which enforces the Pod Security Standard in $standard. By default, the
# user is only the administrator of that namespace.
enter_namespace() { # NAMESPACE [USER]
  suite=$1
  mkdir -p "$NODE_WORK/pages/$1"
  cd "$NODE_WORK/pages/$1" || exit
  ln -s "$root/examples" .
  cp "$KUBECONFIG" kubeconfig
  export KUBECONFIG=$PWD/kubeconfig HELM_DATA_HOME=$PWD/helm HELM_CACHE_HOME=$PWD/helm HELM_CONFIG_HOME=$PWD/helm
  kubectl create namespace "$1"
  kubectl label namespace "$1" pod-security.kubernetes.io/enforce="$standard"
  kubectl create serviceaccount "$1" --namespace=default
  kubectl create rolebinding owner --namespace="$1" --clusterrole=admin --serviceaccount="default:$1"
  kubectl config set-credentials owner --token="$(kubectl create token "$1" --namespace=default)"
  kubectl config set-context --current --namespace="$1" --user="${2:-owner}"
} >/dev/null

# Runs a command, and writes its output to the file "output".
expect() { # EXIT_STATUS COMMAND [PATTERN]
  local status=0
  timeout 330 bash -o pipefail -c "$2" >output 2>&1 || status=$?
  [ $status = "$1" ] && { [ $# = 2 ] || grep -qE "$3" output; } ||
    fail "$2: expected status $1 and \"${3:-}\", but got status $status: $(cat output)"
  # Recent versions of kubectl warn about every undo of an applied Deployment.
  ! grep -i warning: output | grep -vE "${3:-^$}|previously managed with 'kubectl apply'" || fail "$2 printed an unexpected warning"
}

# Runs a port-forward command until the subshell exits. All pages use the same local port, so the callers take turns.
forward_port() { # COMMAND
  exec 7>"$NODE_WORK/forwarding.lock"
  flock 7
  bash -c "exec $1" >forwarding 2>&1 &
  # shellcheck disable=SC2064 # The trap needs the current value of $!.
  trap "kill $!" EXIT
}

# Puts the clients in PATH, and provides the image of examples/chart.
prepare_node() {
  mkdir "$NODE_WORK/bin"
  ln -st "$NODE_WORK/bin" "$KUBECTL" "$HELM" "$NODE_KUBESUP"
  export PATH=$NODE_WORK/bin:$PATH KUBECACHEDIR=$NODE_WORK/cache
  chmod 600 "$KUBECONFIG"

  # The node cannot pull public images, so Debian's nginx takes the name of the official image.
  local image
  local -x CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true
  image=$(ctr --namespace k8s.io images list --quiet | grep '/nginx:node$')
  ctr --namespace k8s.io images tag "$image" "${image%/*}/$(sed -n 's/^image: //p' "$root/examples/chart/values.yaml")" >/dev/null
}

assert_only_successes() {
  ! grep -q ^failed requests && [ "$(wc -l <requests)" -gt 20 ] ||
    fail "expected continuous, successful requests: $(uniq -c requests)"
}
count_requests() {
  awk '{ count[$1]++ } END { printf "Requests through the Service: %d succeeded, %d failed\n", count["ok"], count["failed"] }' requests
}
