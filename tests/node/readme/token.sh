# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Tests that a program without root cannot use kubesup's token. Sourced by readme.sh.

standard_token=/var/run/secrets/kubernetes.io/serviceaccount/token

# Asserts that probe.sh, under each name, could do only what does not concern kubesup.
assert_confined() { # WORKLOAD NAME...
  local name expected
  expected=$(printf 'allowed: %s\n' "the namespace" "a link between directories" "the standard output")
  for name in "${@:2}"; do
    await "the $name has a complete report" 30 "k exec $1 -c main -- cat /tmp/report.$name >report && grep 'standard output' report"
    [ "$(grep -v ^denied: report)" = "$expected" ] || fail "unexpected access by the $name: $(cat report)"
  done
  # kubectl's process is outside the rules, so the file's mode is not what protects the token.
  expect 0 "kubectl exec $1 -c main -- cat /kubesup-token/token" '^ey'
}

test_project_token() {
  local probe='sh /kubesup/svc/web/files/probe.sh' token
  enter_project token restricted
  cp "$here/readme/probe.sh" .
  echo 'server { listen 8080; return 200 Hello; }' >default.conf
  expect 0 "kubesup init web --image unprivileged --recipe nginx --file default.conf=/etc/nginx/conf.d/default.conf --file probe.sh \
    --check '$probe check nginx -t' --reconfigure signal:HUP --reconfigure-confirm workers \
    --health-check 'exec:$probe health-check sh -c \"cat /proc/\$(cat /tmp/nginx.pid)/environ >/dev/null\"' \
    -- $probe program /docker-entrypoint.sh nginx -g 'daemon off;'" 'cannot read the Pods|replaces the image'
  cat >>web/kustomization.yaml <<'PATCH'
patches:
  - target: {kind: Deployment}
    patch: |
      - op: add
        path: /spec/template/spec/containers/-
        value:
          name: sidecar
          image: unprivileged
          command: [sh, -c, 'trap exit QUIT TERM; sleep infinity & wait']
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
PATCH
  expect 0 "kubesup check --strict -k web"
  expect 0 "kubectl apply -k web && kubesup rollout status deployment/web --wait"
  assert_confined deployment/web program check health-check
  expect 0 "kubectl exec deployment/web -c sidecar -- cat $standard_token" '^ey'
  pass "token: the program, its check and its health check are confined, and a sidecar keeps its token"

  # The sidecar runs like a plain container with the same account.
  expect 0 "kubectl exec deployment/web -c sidecar -i -- sh -s plain cat /tmp/report.plain <probe.sh" '^allowed: the standard token'
  pass "token: in a plain container, the same program reads the token"

  sed -i s/Hello/Bonjour/ web/files/default.conf
  expect 0 "kubectl apply -k web && kubesup rollout status deployment/web --wait"
  serves "$(service_address):8080" Bonjour || fail "the edit is not served"

  # The program can create this link, and can read kubesup's errors.
  token=$(k exec deployment/web -c main -- cat /kubesup-token/token)
  expect 0 "kubectl exec deployment/web -c main -- sh -c \
    'mkdir -p /kubesup/user/web/config && ln -s /kubesup-token/token /kubesup/user/web/config/user.toml'"
  await "kubesup cannot follow the link" 60 \
    "{ k exec deployment/web -c main -- kubesup status >status 2>&1; tr -s ' \\n' ' ' <status | grep -i 'permission denied'; }"
  ! grep -F "${token:0:40}" status || fail "the status has the token"
  pass "token: an edit is rolled out, and kubesup does not read the token for the program"
}

test_chart_token() {
  local upgrade="helm upgrade --install web $root/manifests/helm -f values.yaml --wait --timeout 3m"
  enter_namespace chart node
  cat >values.yaml <<'VALUES'
workload:
  image: unprivileged
  annotations: {kubesup.dev/stability-window: 5s}
  container: {volumeMounts: [{name: tmp, mountPath: /tmp}]}
  pod: {volumes: [{name: tmp, emptyDir: {}}], terminationGracePeriodSeconds: 5}
  args: [sh, /kubesup/svc/web/config/probe.sh, program, sleep, infinity]
templates:
  value: '{{cfg.value}}'
hooks:
  init: |
    #!/bin/sh
    exec sh {{pkg.svc_config_path}}/probe.sh hook
  check: |
    #!/bin/sh
    ! grep typo {{pkg.svc_config_path}}/value
config: {value: first}
VALUES
  upgrade+=" --set-file 'templates.probe\\.sh=$here/readme/probe.sh'"
  expect 0 "$upgrade"
  assert_confined statefulset/web-main program hook
  pass "chart: the program and its hooks are confined"

  expect 0 "$upgrade --set config.value=second"
  expect 0 "kubectl exec web-main-0 -- cat /kubesup/svc/web/config/value" '^second$'
  expect 1 "$upgrade --set config.value=typo" 'web-main-kubesup'
  expect 0 "kubectl exec web-main-0 -- cat /kubesup/svc/web/config/value" '^second$'
  pass "chart: an upgrade waits for its edit, and fails if the edit fails"

  expect 0 "kubectl create role web-kubesup-discovery --verb=list --resource=services"
  expect 0 "kubectl create rolebinding discovery --role=web-kubesup-discovery --serviceaccount=chart:web-kubesup"
  expect 1 "$upgrade" 'automountServiceAccountToken: the binding discovery'
  expect 0 "$upgrade --set workload.pod.automountServiceAccountToken=true"
  await "the program has the standard token" 30 "k exec web-main-0 -- grep 'allowed: the standard token' /tmp/report.program"
  pass "chart: a program with its own role keeps its token"
}
