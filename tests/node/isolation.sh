#!/usr/bin/env bash
# Runs a hostile program as another user under a kubesup that runs as root, on a real emptyDir. The program must not gain
# control of any path that kubesup trusts, in the first container or after a restart. A program that drops privileges
# itself must not be able to change any file outside var/. Called by tests/node/run.sh.
#
# Node requirements: kubesup orphans
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP_TAG:?}"
pod=hostile-it-0
interval=0.2
dir=$NODE_WORK/isolation
mkdir -p "$dir"
cp "$here/hostile-program.sh" "$dir"
manifests=$(realpath --relative-to="$(realpath "$dir")" "$(realpath "$root/manifests")")

# With "component", init-container mounts the binary read-only. With "shared", the binary is in the root directory's
# volume, and belongs to the same UID as the program.
# With "switched", kubesup switches the user. With "dropped", the program does, and stays in the group of the volume.
deploy() { # component|shared SECURITY_CONTEXT switched|dropped GROUP
  local components="$manifests/components/init-container" install='' command='' mount='' volume=''
  local annotations='kubesup.dev/user: "65534:2000"'
  local args='/bin/sh, /program/hostile-program.sh, /kubesup, hostile, /private/secret.toml'
  if [ "$3" = dropped ]; then
    annotations='kubesup.dev/templates: hostile-config=conf.d, kubesup.dev/files: hostile-config=conf.d'
    # start-stop-daemon needs an entry for the user. No process is named "none", so it always executes the command.
    args="/bin/sh, -c, 'mkdir -p /etc && echo nobody:x:65534:65534::/:/bin/sh >>/etc/passwd &&"
    args+=" chown 65534 /kubesup/svc/hostile/var && exec start-stop-daemon -S -n none -c 65534:$4 -x /bin/sh --"
    args+=" /program/hostile-program.sh /kubesup hostile /private/secret.toml dropped'"
  fi
  if [ "$1" = shared ]; then
    components=
    mount=", {name: kubesup, mountPath: /kubesup}" volume=", {name: kubesup, emptyDir: {}}"
    command='command: [/kubesup/kubesup, run, "--"]'
    install="- {name: install, image: kubesup, args: [install, /kubesup], volumeMounts: [${mount#, }]}"
  fi
  cat >"$dir/kustomization.yaml" <<KUSTOMIZATION
namespace: default
namePrefix: hostile-
resources: [$manifests/base, workload.yaml]
components: [$components]
images: [{name: kubesup, newTag: $NODE_KUBESUP_TAG}]
configMapGenerator: [{name: program, files: [hostile-program.sh]}]
patches: [{patch: '{apiVersion: v1, kind: ConfigMap, metadata: {name: config}, data: {app.conf: text}}'}]
KUSTOMIZATION
  cat >"$dir/workload.yaml" <<WORKLOAD
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: it}
spec:
  serviceName: peers
  selector: {matchLabels: {kubesup.dev/supervised: "true"}}
  template:
    metadata:
      labels: {kubesup.dev/supervised: "true", app.kubernetes.io/name: hostile}
      annotations: {$annotations}
    spec:
      serviceAccountName: kubesup
      enableServiceLinks: false
      securityContext: $2
      initContainers:
        # fsGroup would make a file from a Secret volume readable by the program's group.
        - name: secret
          image: docker.io/library/orphans:node
          command: [/bin/sh, -c, 'umask 077 && echo "greeting = \"only-root\"" >/private/secret.toml']
          volumeMounts: [{name: private, mountPath: /private}]
        $install
      containers:
        - name: main
          image: docker.io/library/orphans:node
          $command
          args: [$args]
          volumeMounts: [{name: program, mountPath: /program}, {name: private, mountPath: /private, readOnly: true}$mount]
      volumes: [{name: program, configMap: {name: program}}, {name: private, emptyDir: {}}$volume]
WORKLOAD
  k apply -k "$dir" >/dev/null
}

as_root() { k exec $pod -c main -- /bin/sh -c "$1"; }
config() { as_root '/kubesup/kubesup config --live'; }

assert_attack_fails() { # RESTART_COUNT
  local log config
  await "container $1 is running" 90 '[ "$(k get pod $pod -o "jsonpath={.status.containerStatuses[0].restartCount} {.status.containerStatuses[0].started}")" = "'"$1"' true" ]'
  await "the attack is over" 60 'log=$(k logs $pod -c main) && grep -qx done <<<"$log"'
  grep -qx "user 65534" <<<"$log" || fail "the program does not run as user 65534"
  if grep "^escaped: " <<<"$log" >&2; then fail "an attack succeeded"; fi
  as_root 'grep -q "^Uid:.0.0.0" /proc/1/status' || fail "kubesup does not run as root"
  [ "$(as_root 'cat /private/secret.toml')" = 'greeting = "only-root"' ] || fail "the root-only file was changed"
  config=$(config) || fail "cannot read the configuration"
  [[ $config != *only-root* ]] || fail "kubesup serves a file that only root can read: $config"
}

for variant in "component switched" "shared switched" "component dropped" "shared dropped"; do
  read -r layout user <<<"$variant"
  for context in '{}' '{fsGroup: 2000}'; do
    group=0
    [ "$context" = '{}' ] || group=2000
    deploy "$layout" "$context" "$user" $group
    assert_attack_fails 0
    # Without kubesup's protection, a volume of this Pod is writable, and fsGroup determines its group. A volume in
    # memory also has the sticky bit.
    volume=$(as_root 'stat -c "%A %g" /private /kubesup')
    [[ $volume == drwxrw?rwx\ $group$'\n'drwxr-?r-[xt]\ $group ]] || fail "unexpected modes of /private and /kubesup: $volume"
    if [ "$layout" = component ]; then
      as_root 'grep -q " /kubesup/kubesup ro[, ]" /proc/1/mountinfo' || fail "the binary is not mounted read-only"
    fi
    # The command can fail, because the container exits while it runs.
    as_root 'kill 1' || true
    assert_attack_fails 1
    # Prove that the test detects a leak, by creating the link that the program could not create.
    as_root 'mkdir -p /kubesup/user/hostile/config && ln -s /private/secret.toml /kubesup/user/hostile/config/user.toml'
    await "kubesup serves the file that root linked" 30 '[[ $(config) == *only-root* ]]'
    pass "a hostile program gains nothing in two containers ($layout, $user, securityContext: $context)"
    k delete -k "$dir" --wait >/dev/null
    await "the Pod is deleted" 90 'remaining=$(k get pods -o name) && [ -z "$remaining" ]'
  done
done
