# shellcheck shell=bash
# Reads and runs the commands of a documentation page. Sourced by readme.sh.
# The functions use the current directory for their files, and the namespace of the current context.
# shellcheck source=tests/node/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

interval=0.5
success_timeout=180
standard=restricted

# Prints a page. For PAGE#ANCHOR, prints only the text from that heading to the next one.
page_text() { # PAGE
  [[ $1 == *#* ]] || { cat "$root/$1"; return; }
  awk -v wanted="${1#*#}" '
    $1 ~ /^```/ { is_code = !is_code }
    !is_code && /^#+ / { anchor = tolower($0); gsub(/^#+ |[^a-z0-9 -]/, "", anchor); gsub(/ /, "-", anchor) }
    anchor == wanted' "$root/${1%#*}"
}
# Prints one of a page's code blocks in a language, without the indentation of its fence. The first block has number 1.
# Fails if the block does not exist.
block() { # PAGE LANGUAGE NUMBER
  page_text "$1" | awk -v fence="\`\`\`$2" -v number="$3" '
    $1 == "```" { column = 0 }
    column { print substr($0, column) }
    $1 == fence && ++seen == number { column = index($0, fence) }
    END { exit seen < number }'
}
# Fails if a page has gained or lost a command or an output, which its test must then follow.
assert_block_count() { # PAGE COUNT
  [ "$(grep -cE '```(sh|console)$' "$root/$1")" = "$2" ] || fail "expected $2 sh and console blocks in $1"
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
  # Recent versions of kubectl warn about every undo of an applied Deployment. Helm and kubectl also log the end of
  # their own watches, for example if Helm cancels the watch of a hook that has failed.
  local unrelated="previously managed with 'kubectl apply'|reflector\.go:[0-9]+\] "
  ! grep -i warning: output | grep -vE "${3:-^$}|$unrelated" || fail "$2 printed an unexpected warning"
}

# Replaces the parts of an output that differ between runs, and the whitespace, which depends on them.
without_variable_parts() {
  sed -E 's/\bweb-[a-z0-9]{6,10}-[a-z0-9]{5}\b/POD/g; s/\b[0-9a-f]{12}\b/REVISION/g; s/[0-9]+#[0-9]+|(process|from) [0-9]+/PID/g
    s/REVISION applied/REVISION stable/; s/is being rolled back/was rolled back/; s/([0-9]+\.){3}[0-9]+/ADDRESS/g
    s/[0-9]{4}[-/][0-9/-]{5}[T ][0-9:.]+Z?/TIME/g; s/\b([0-9.]+ ?(ms|s|m))+\b/DURATION/g; s/ +/ /g; s/^ | $//g'
}
# Asserts that the last command printed each line of a page's console block. "..." stands for omitted lines.
assert_shown() { # PAGE [NUMBER]
  local line printed shown
  shown=$(block "$1" console "${2:-1}" | without_variable_parts) || fail "$1 shows no output"
  printed=$(without_variable_parts <output | tr '\n' ' ')
  while read -r line; do
    [[ $line = ... || $printed == *"$line"* ]] || fail "$1 shows \"$line\", but the command printed: $(cat output)"
  done <<<"$shown"
}
# Asserts that the response of a page's curl command has the fields of its JSON block.
assert_services() { # PAGE
  local command
  command=$(page_text "$1" | grep -o 'curl [^`]*')
  await "/services responds" 30 "$command >services"
  python3 -c '
import json, sys
def has(real, shown):
    return all(has(real[key], shown[key]) for key in shown) if isinstance(shown, dict) else real == shown
sys.exit(not has(json.load(sys.stdin)[0], json.loads(sys.argv[1])[0]))' "$(block "$1" json 1)" <services ||
    fail "/services lacks the fields that $1 shows: $(cat services)"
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
