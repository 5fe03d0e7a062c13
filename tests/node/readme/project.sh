# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Creates, edits and inspects a project with the layout of the official nginx image, as the administrator of a
# namespace. Sourced by readme.sh.

# The Service whose Pods the functions below select.
instance=web

enter_project() { # NAMESPACE [POD_SECURITY_STANDARD]
  standard=${2:-baseline} enter_namespace "$1"
  mkdir empty
  cd empty || exit
}
project_pods() { each_pod "$1" --selector="app.kubernetes.io/instance=$instance${2:+,$2}"; } # TEMPLATE [SELECTOR]
project_containers() { containers --selector="app.kubernetes.io/instance=$instance"; }
main_pid() { k logs "$1" | sed -n 's/.*main process started, PID \([0-9]*\).*/\1/p' | tail -n 1 | grep .; } # POD
project_pids() {
  local pod
  for pod in $(project_pods '{.metadata.name}'); do main_pid "$pod" || return; done
}
service_address() { k get service "$instance" -o 'jsonpath={.spec.clusterIP}'; }
serves() { curl -fsSi --max-time 5 "$1" | tr -d '\r' | grep -Fx "$2" >/dev/null; } # ADDRESS LINE, a header or the body
# Returns whether exactly three Pods are ready, and `CLIENT ADDRESS RESPONSE` succeeds for each.
every_pod() { # CLIENT RESPONSE [SELECTOR]
  local address
  [ "$(project_pods '{.metadata.deletionTimestamp}{.status.containerStatuses[0].ready}' "${3:-}" | xargs)" = "true true true" ] || return 1
  for address in $(project_pods '{.status.podIP}' "${3:-}"); do "$1" "$address" "$2" || return 1; done
}
assert_response() { every_pod serves "$1" || fail "a Pod of $instance does not serve $1"; } # LINE
await_response() { await "three Pods of $instance serve $1" 90 "every_pod serves '$1' ${2:-}"; } # LINE [SELECTOR]
send_requests() { # [CLIENT_SCRIPT [ARGUMENT...]]
  python3 "$here/readme/${1:-load.py}" "$(service_address)" "${@:2}" >requests &
  # shellcheck disable=SC2064 # The trap needs the current value of $!.
  trap "kill $!" EXIT
}

# Prints the number of Pods that have started their program more than once.
restarted_programs() {
  local pod
  for pod in $(project_pods '{.metadata.name}'); do k logs "$pod" | grep -c 'main process started'; done | grep -cvx 1 || true
}

# Creates a volume for each of the namespace's claims, because the node has no provisioner.
provide_volumes() {
  local claim path
  await "the StatefulSet has a claim" 60 'k get pvc -o name | grep .'
  for claim in $(k get pvc --no-headers | awk '$2 == "Pending" { print $1 }'); do
    path=/run/volumes/$suite-$claim
    mkdir -p "$path/lost+found"
    k --user=node create -f - >/dev/null <<VOLUME
apiVersion: v1
kind: PersistentVolume
metadata: {name: $suite-$claim}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  claimRef: {namespace: $suite, name: $claim}
  local: {path: $path}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
VOLUME
  done
}

# Indents the input, and inserts it after the line that matches a pattern.
insert_after() { sed "s/^/$3/" | sed -i "/$2/r /dev/stdin" "$1"; } # FILE PATTERN INDENTATION
# Adds the annotations in the input, and removes their previous values.
add_annotations() {
  local line
  while read -r line; do
    sed -i "\|^ *${line%%:*}:|d" web/deployment.yaml
    insert_after web/deployment.yaml '^      annotations:' '        ' <<<"$line"
  done
}
add_generator() { insert_after web/kustomization.yaml '^configMapGenerator:' '  '; }
# Adds a page's first YAML block to the annotations, and any Handlebars block to the template.
add_snippets() { # PAGE
  block "$1" yaml 1 | add_annotations
  block "$1" handlebars 1 >>web/config/default.conf
}
# Uncomments the generator and the lines of the Deployment that provide the project's Secret.
enable_secret() {
  sed -i '/^# secretGenerator:/,$s/^# //' web/kustomization.yaml
  sed -i '/# env:/,/secretKeyRef/s/# //; /# - {name: secrets,/s/# //' web/deployment.yaml
}

leader_address() {
  leader=$(k get lease "kubesup.$instance.default" -o 'jsonpath={.spec.holderIdentity}') && leader=${leader%%/*} &&
    k get pod "$leader" -o 'jsonpath={.status.podIP}'
}
