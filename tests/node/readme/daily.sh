# shellcheck shell=bash disable=SC2154 # readme.sh and project.sh define the variables.
# Follows the guides to create a project and to operate a workload. hang.sh, environments.sh and adopt.sh cover the
# other sections. Sourced by readme.sh.

create=docs/how-to/create-a-project.md
daily=docs/how-to/operate-a-project.md
certificate=$daily#add-and-renew-a-certificate
project_removal=$daily#remove-kubesup-from-a-project

# Creates a project with an included file in a subdirectory.
create_file_project() {
  run_commands "$create#steps" 1 2
  assert_shown "$create#steps" 1
}
update_role() { run_lines "$(commands_of "$daily#apply-a-change" 1 | sed -n 1p)"; }
apply_change() { run_commands "$daily#apply-a-change" 1; }
# Prints the first inline code of a section that has a prefix.
quoted() { page_text "$1" | grep -o -- "\`$2[^\`]*" | sed -n '1s/`//p' | grep .; } # SECTION PREFIX

add_password() {
  run_commands "$daily#add-a-password" 1
  enable_secret
}
write_site() { block "$daily#add-a-site-or-another-file" nginx 1 >"$(quoted "$1" "$2")"; } # SECTION PATH_PREFIX
serves_site() { [ "$(curl -fsS --max-time 5 --header 'Host: wiki.example' "$1")" = "$2" ]; } # ADDRESS BODY
add_file() {
  local section=$daily#add-a-file-to-a-project
  write_site "$section" web/files/wiki
  quoted "$section" '- files/' | insert_after web/kustomization.yaml '- files\/default.conf' '      '
  sed -i "s|kubesup.dev/link: \"[^\"]*|&,$(quoted "$section" files/wiki.conf=)|" web/deployment.yaml
}
upgrade_image() {
  local image
  image=nginx:$(block "$daily#upgrade-the-image" yaml 1 | sed -n 's/.*newTag: "\(.*\)".*/\1/p')
  expect 0 "skopeo --insecure-policy copy --preserve-digests --dest-tls-verify=false docker://nginx docker://127.0.0.1:5000/library/$image"
  block "$daily#upgrade-the-image" yaml 1 >>web/kustomization.yaml
}

generate_key() { expect 0 "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=web -keyout tls.key -out tls.crt"; }
create_certificate() { # SECRET
  generate_key
  expect 0 "kubectl create secret tls $1 --cert tls.crt --key tls.key"
}
store_certificate() {
  # Another tool may have created the Secret, and own its fields.
  if k get secret web-tls &>/dev/null; then generate_key; else create_certificate web-tls; fi
  run_commands "$certificate" 1
}
add_tls_server() { # FILE
  block "$certificate" nginx 1 >>"$1"
  echo "    $(quoted "$certificate" '- {name: https')" >>web/service.yaml
  quoted "$certificate" '- {name: program-tcp-2' | insert_after web/deployment.yaml 'name: program-tcp-1' '            '
}
add_certificate() {
  store_certificate
  block "$certificate" yaml 1 | add_annotations
  add_tls_server web/files/default.conf
}
# Returns whether the server has the latest certificate, and responds with a body.
serves_tls() { [ "$(curl -fsS --max-time 5 --noproxy web --cacert tls.crt --resolve "web:443:$1" https://web)" = "$2" ]; } # ADDRESS BODY

# Edits deployment.yaml as the page describes, with the fields from a section, and deploys it. The main container and
# the volumes are at the end of that file.
remove_kubesup_from_project() { # SECTION [MOUNT VOLUME], to keep in addition
  local fields
  fields=$(block "$1" yaml 2 | sed "s/^volumes:/      ${2:-}\n&\n  ${3:-}/" | sed 's/^/      /')
  sed -i '/kubesup.dev\/restart-if-changed:/,/^$/d' web/deployment.yaml
  sed -i '/kubesup.dev\//d; /name: supervisor/d; /serviceAccountName:/d; /^ *command:/d; s/ args:$/ command:/
    /initContainers:/,/ containers:/{/ containers:/!d}
    / env:/,/secretKeyRef/d
    /readinessProbe:/,/securityContext:/{/securityContext:/!d}
    /volumeMounts:/,$d' web/deployment.yaml
  sed 1,3d <<<"$fields" >>web/deployment.yaml
  sed -n 1p <<<"$fields" >>web/deployment.yaml
  run_commands "$project_removal" 1
  await "the old Pods are deleted" 90 'every_pod serves_tls Hello'
  expect 0 "kubectl delete pod $(project_pods '{.metadata.name}' | sed -n 1p)"
  await "a new Pod starts without the Role" 90 'every_pod serves_tls Hello'
  expect 0 "kubectl exec deployment/web -- cat /proc/1/comm" '^nginx$'
}

test_daily() {
  local before additions resources=$daily#set-resources-and-autoscale
  enter_project daily
  assert_block_count $create 6
  assert_block_count $daily 15
  create_file_project
  run_commands "$create#steps" 3
  assert_shown "$create#steps" 2
  assert_response 'Included: yes'
  run_commands "$daily#see-what-the-pods-are-running" 1
  assert_shown "$daily#see-what-the-pods-are-running"
  send_requests

  add_password
  block "$daily#add-a-password" yaml 1 | insert_after web/deployment.yaml 'name: main' '          '
  upgrade_image
  add_file
  add_certificate
  block "$resources" yaml 1 | insert_after web/deployment.yaml 'name: install-kubesup' '          '
  block "$resources" yaml 1 | insert_after web/deployment.yaml 'name: main' '          '
  apply_change
  await "three Pods have the certificate" 90 'every_pod serves_tls Hello'
  serves_tls "$(service_address)" Hello || fail "the Service lacks the certificate"
  expect 0 "kubectl get deployment web -o wide" ' nginx:[0-9]'
  every_pod serves_site Wiki || fail "a Pod lacks the second site"
  expect 0 "kubectl exec deployment/web -- sh -c 'test \"\$PASSWORD\" = hunter2'"
  expect 0 "kubectl exec deployment/web -- cat /etc/secrets/password" '^hunter2$'
  pass "daily: one release adds an image, a file, a password and a certificate"

  before=$(project_containers && project_pids)
  store_certificate
  expect 0 "kubesup rollout status deployment/web --wait"
  every_pod serves_tls Hello || fail "a Pod lacks the renewed certificate"
  # The node has no metrics, so the autoscaler only enforces its limits.
  sed -i /replicas:/d web/deployment.yaml
  KUBE_EDITOR='sed -i /replicas:/d' run_commands "$resources" 1 2
  echo '- autoscaler.yaml' | insert_after web/kustomization.yaml '^resources:' '  '
  apply_change
  [ "$(project_containers && project_pids)" = "$before" ] || fail "a Pod was replaced, or a program restarted"
  pass "daily: a renewed certificate and a new autoscaler keep the Pods"

  additions=$(sed -n '/^secretGenerator:/,$p' web/kustomization.yaml)
  block "$project_removal" yaml 1 | sed 's/service.yaml/&, autoscaler.yaml/' >web/kustomization.yaml
  echo "$additions" >>web/kustomization.yaml
  remove_kubesup_from_project "$project_removal" \
    '- {name: secrets, mountPath: \/etc\/secrets}' '- {name: secrets, secret: {secretName: web-secrets}}'
  assert_response 'Included: yes'
  expect 0 "kubectl exec deployment/web -- cat /etc/secrets/password" '^hunter2$'
  assert_only_successes
  pass "daily: the program keeps its files, its password and its certificate without kubesup. $(count_requests)"
  expect 0 "kubectl delete -k web"
}

# Adds a file to a live directory, and then removes the first file.
test_directory() {
  local before section=$daily#add-a-file-to-a-project
  enter_project directory
  run_commands "$create#make-a-directory-live" 1
  apply_change
  assert_response Hello
  before=$(project_containers && project_pids)

  write_site "$section" web/files/conf.d/
  expect 1 "kubesup check --strict -k web" unlisted-file
  quoted "$section" '- conf\.d\.\.' | insert_after web/kustomization.yaml '=files\/conf.d\/site.conf' '      '
  apply_change
  every_pod serves_site Wiki || fail "a Pod lacks the second site"
  assert_response Hello

  rm web/files/conf.d/site.conf
  sed -i '/=files\/conf.d\/site.conf/d' web/kustomization.yaml
  apply_change
  [ "$(k exec deployment/web -- ls /etc/nginx/conf.d)" = wiki.conf ] || fail "the directory has other files"
  [ "$(project_containers && project_pids)" = "$before" ] || fail "a Pod was replaced, or a program restarted"
  pass "directory: an added and a removed file reach the running Pods"
  expect 0 "kubectl delete -k web"
}

# Adds a site and a certificate to an adopted workload that had no Secret, and renews the certificate.
test_adopted_daily() {
  local before fields site=$daily#add-a-file-to-an-adopted-workload tls=$daily#add-a-certificate-to-an-adopted-workload
  enter_repository adopted-daily nginx
  rm deploy/conf.d/tls.conf
  sed -i '/tls.conf/d' deploy/kustomization.yaml
  sed -i '/name: tls/d; /secretName:/d' deploy/deployment.yaml
  sed -i '/name: https/d' deploy/service.yaml
  run_commands "$adoption#steps" 1
  run_commands "$daily#apply-a-change" 2
  await "the Service responds" 30 'serves "$(service_address)" Hello'
  send_requests

  store_certificate
  fields=$(block "$tls" yaml 1)
  grep mountPath: <<<"$fields" | insert_after deploy/deployment.yaml 'volumeMounts:' '      '
  grep secretName: <<<"$fields" | insert_after deploy/deployment.yaml ' volumes:' '      '
  quoted "$tls" kubesup.dev/watch: | insert_after deploy/kubesup/deployment_web.yaml '^      annotations:' '        '
  quoted "$tls" '- {name: https' | insert_after deploy/service.yaml ' ports:' '    '
  run_commands "$daily#apply-a-change" 2
  await_old_pods
  before=$(project_containers && project_pids)

  block "$tls" nginx 1 >>deploy/conf.d/default.conf
  write_site "$site" deploy/conf.d/
  quoted "$site" '- conf.d/' | insert_after deploy/kustomization.yaml '- conf.d\/default.conf' '      '
  run_commands "$daily#apply-a-change" 2
  every_pod serves_site Wiki || fail "a Pod lacks the second site"
  every_pod serves_tls Hello || fail "a Pod lacks the certificate"
  serves_tls "$(service_address)" Hello || fail "the Service lacks the certificate"

  store_certificate
  await "every Pod has the renewed certificate" 180 'every_pod serves_tls Hello 2>/dev/null'
  [ "$(project_containers && project_pids)" = "$before" ] || fail "a Pod was replaced, or a program restarted"
  assert_only_successes
  pass "$suite: an adopted workload gets a site and a certificate, and loads its renewal. $(count_requests)"
  expect 0 "kubectl delete -k deploy"
}

# Mounts a password as the project's comments describe. The program exits with an error that quotes a wrong password.
test_password() {
  local command old hidden='to see it, run kubectl logs web-' wait='kubesup rollout status deployment/web --wait'
  enter_project password
  create_file_project
  add_password
  # nginx reads the password as a directive, so only a comment is valid.
  echo '# hunter2' >web/password
  echo 'include /etc/secrets/password;' >>web/files/default.conf
  apply_change
  assert_response Hello
  old=$(project_pods '{.metadata.labels.pod-template-hash}' | uniq)

  echo 'swordfish;' >web/password
  expect 1 "kubectl apply -k web && $wait" "$hidden"
  cp output shown
  for command in 'rollout status' 'rollout status -o json' status 'status -o json' history; do
    # shellcheck disable=SC2086 # The command has several words.
    kubesup $command deployment/web &>>shown || true
  done
  ! grep swordfish shown || fail "a command prints the password"
  await "the log has the password" 90 "k logs --selector='pod-template-hash!=$old' --tail=-1 | grep swordfish"
  expect 1 "$wait --show-output" swordfish
  pass "password: the commands print the program's error only on request"

  k create secret generic plain --from-literal='password=# hunter2' >/dev/null
  echo 'server { listen 80; } include /etc/secrets/password;' | deploy_plain plain /etc/secrets 80
  k patch secret plain --patch='{"stringData": {"password": "swordfish;"}}' >/dev/null
  expect 0 "kubectl rollout restart deployment/plain"
  await "the plain Pod's log has the password" 90 "k logs --selector=app=plain --tail=-1 | grep swordfish"
  expect 1 "kubectl rollout status deployment/plain --timeout=2s" 'timed out'
  ! grep swordfish output || fail "kubectl prints the password"
  pass "password: for a plain Deployment, only the log has that error too"
  expect 0 "kubectl delete -k web && kubectl delete -f plain.yaml"
}

# Deploys a project with a template as another kind of workload, and edits a value. stock.sh does that with a file.
deploy_as() { # KIND
  local before address deploy flags section=$templates#create-the-project
  enter_project "$1"
  flags=$(quoted "$create#choose-the-kind-of-workload" "--kind $1")
  deploy=$(commands_of "$daily#apply-a-change" 1 | sed "s|deployment/|$1/|")
  run_lines "$(commands_of "$section" 1 | sed "/^kubesup init/s/\$/ $flags/")"
  run_commands "$section" 2
  run_lines "$deploy"
  before=$(project_containers && project_pids)
  run_lines "$(value_edit)"
  run_lines "$deploy"
  for address in $(service_address) $(project_pods '{.status.podIP}'); do
    serves "$address" Bonjour || fail "$address lacks the edit"
  done
  [ "$(project_containers && project_pids)" = "$before" ] || fail "the edit replaced a Pod or restarted a program"
  pass "kinds: a $1 reloads an edit"
  expect 0 "kubectl rollout restart $1/web"
  expect 0 "kubectl delete -k web"
}

test_kinds() {
  (deploy_as daemonset)
  deploy_as statefulset
}
