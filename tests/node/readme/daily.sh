# shellcheck shell=bash disable=SC2154 # readme.sh and project.sh define the variables.
# Follows the page of daily tasks. The tests `secret` and `hang` cover its other sections. Sourced by readme.sh.

daily=docs/how-to/operate-a-project.md

store_certificate() {
  expect 0 "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=web -keyout tls.key -out tls.crt"
  # Another tool may have created the Secret, and own its fields.
  k get secret web-tls &>/dev/null || expect 0 "kubectl create secret tls web-tls --cert tls.crt --key tls.key"
  run_commands $daily 3
}
# Returns whether the server has the latest certificate, and responds with a body.
serves_tls() { [ "$(curl -fsS --max-time 5 --noproxy web --cacert tls.crt --resolve "web:443:$1" https://web)" = "$2" ]; } # ADDRESS BODY

# Edits deployment.yaml as the page describes. The main container and the volumes are at the end of that file.
write_plain_deployment() {
  local fields
  fields=$(block $daily yaml 6 | sed 's/^/      /')
  sed -i '/kubesup.dev\//d; /serviceAccountName:/d; /^ *command:/d; s/ args:$/ command:/
    /initContainers:/,/ containers:/{/ containers:/!d}
    / env:/,/secretKeyRef/d
    /readinessProbe:/,/securityContext:/{/securityContext:/!d}
    /volumeMounts:/,$d' web/deployment.yaml
  sed 1,3d <<<"$fields" >>web/deployment.yaml
  sed -n 1p <<<"$fields" >>web/deployment.yaml
}

test_daily() {
  local before
  enter_project daily
  [ "$(grep -c '```sh' "$root/$daily") $(grep -c '```yaml' "$root/$daily")" = "6 6" ] ||
    fail "expected six sh blocks and six yaml blocks in $daily"
  run_lines "$(readme_lines 1,4)"
  run_lines "$(readme_lines 6)"
  add_secret
  echo 'add_header Password {{cfg.password}};' >>web/config/default.conf
  store_certificate
  add_snippets $daily
  echo "    $(grep -o -- '- {name: https[^`]*' "$root/$daily")" >>web/service.yaml
  block $daily yaml 2 | insert_after web/deployment.yaml 'name: install-kubesup' '          '
  block $daily yaml 2 | insert_after web/deployment.yaml 'name: main' '          '
  run_commands $daily 1
  await "the Service has the certificate" 30 'serves_tls "$(service_address)" Bonjour'
  send_requests

  before=$(project_containers && project_pids)
  store_certificate
  expect 0 "kubesup rollout status deployment/web --wait"
  every_pod serves_tls Bonjour || fail "a Pod lacks the renewed certificate"
  # The node has no metrics, so the autoscaler only enforces its limits.
  sed -i /replicas:/d web/deployment.yaml
  KUBE_EDITOR='sed -i /replicas:/d' run_commands $daily 4
  echo '- autoscaler.yaml' | insert_after web/kustomization.yaml '^resources:' '  '
  run_commands $daily 1
  [ "$(project_containers && project_pids)" = "$before" ] || fail "a Pod was replaced, or a program restarted"
  pass "daily: a renewed certificate and a new autoscaler keep the Pods"

  sed -i '/kubesup.dev\/files:/d' web/deployment.yaml
  run_commands $daily 5
  block $daily yaml 5 | sed 's/service.yaml/&, autoscaler.yaml/' >web/kustomization.yaml
  write_plain_deployment
  run_commands $daily 6
  await_response 'Password: hunter2'
  expect 0 "kubectl delete pod $(project_pods '{.metadata.name}' | sed -n 1p)"
  await "a new Pod starts without the Role" 90 'every_pod serves_tls Bonjour'
  expect 0 "kubectl exec deployment/web -- cat /proc/1/comm" '^nginx$'
  assert_only_successes
  pass "daily: the program keeps its values and its certificate without kubesup. $(count_requests)"
  expect 0 "kubectl delete -k web"
}

# Deploys the project as another kind of workload, and edits a value.
deploy_as() { # KIND
  local before address deploy
  deploy=$(commands_of $daily 1 | sed "s|deployment/|${1,,}/|")
  sed -i "s/Deployment/$1/" web/deployment.yaml web/names/references.yaml
  run_lines "$deploy"
  before=$(project_containers && project_pids)
  run_lines "$(readme_lines 6)"
  run_lines "$deploy"
  for address in $(service_address) $(project_pods '{.status.podIP}'); do
    serves "$address" Bonjour || fail "$address lacks the edit"
  done
  [ "$(project_containers && project_pids)" = "$before" ] || fail "the edit replaced a Pod or restarted a program"
  pass "kinds: a $1 reloads an edit"
  expect 0 "kubectl delete -k web"
}

test_kinds() {
  (
    enter_project daemonset
    run_lines "$(readme_lines 1,4)"
    sed -i /replicas:/d web/deployment.yaml
    sed -i /disruption-budget.yaml/d web/kustomization.yaml
    deploy_as DaemonSet
  )
  enter_project statefulset
  run_lines "$(readme_lines 1,4)"
  block $daily yaml 4 | insert_after web/deployment.yaml replicas: '  '
  deploy_as StatefulSet
}
