# shellcheck shell=bash disable=SC2154 # readme.sh, project.sh and daily.sh define the variables.
# Follows the steps for several environments, with plain files and with templates. Sourced by readme.sh.

overlay_steps=run-several-environments

# Changes to a copy of the project. The environments are deployed in parallel, so each needs its own file for the output.
enter_environment() { # NAME GREETING
  rename="s/prod/$1/g; s/Welcome/$2/" instance=$1-web
  mkdir "for-$1"
  cp -r web "for-$1"
  cd "for-$1" || exit
}
run_renamed() { run_lines "$(commands_of "$daily#$1" "$2" | sed "$rename")"; } # ANCHOR BLOCK
renamed_yaml() { block "$daily#$1" yaml "$2" | sed "$rename"; } # ANCHOR BLOCK

assert_endpoints() {
  [ "$(k get endpointslices --selector="kubernetes.io/service-name=$instance" -o 'jsonpath={..addresses[*]}' | xargs -n 1 | sort)" = \
    "$(project_pods '{.status.podIP}' | sort)" ] || fail "the Service $instance does not select exactly its own Pods"
}

# Deploys prod with an edited greeting, and asserts that staging is unaffected.
assert_edit_reaches_only_prod() {
  local before instance=staging-web
  assert_endpoints
  instance=prod-web assert_endpoints
  before=$(project_containers && project_pids && k get configmap kubesup.staging-web.default.rollout -o yaml)
  expect 0 "kubectl apply -k for-prod/prod && kubesup rollout status deployment/prod-web --wait"
  instance=prod-web assert_response Ciao
  assert_response Preview
  [ "$(project_containers && project_pids && k get configmap kubesup.staging-web.default.rollout -o yaml)" = "$before" ] ||
    fail "the edit affected the other environment"
  pass "$suite: an edit reaches only its own overlay"
}
delete_environments() { expect 0 "kubectl delete -k for-prod/prod && kubectl delete -k for-staging/staging"; }

# prod has its own certificate and password, and staging has its own included file.
deploy_file_environment() { # NAME GREETING
  local included=yes password=hunter2
  enter_environment "$@"
  run_renamed $overlay_steps 1
  renamed_yaml $overlay_steps 1 >"$1/kustomization.yaml"
  if [ "$1" = prod ]; then
    password=swordfish
    echo $password >prod/password
    echo 'secretGenerator: [{name: web-secrets, behavior: merge, files: [password]}]' >>prod/kustomization.yaml
    create_certificate prod-web-tls
    renamed_yaml give-an-environment-its-own-certificate 1 >>prod/kustomization.yaml
    run_renamed give-an-environment-its-own-certificate 1
  else
    included=staging
    echo "add_header Included $included;" >staging/headers.conf
    sed -i "s|files: \[default.conf|&, $(quoted "$daily#$overlay_steps" 'snippets\.\.')|" staging/kustomization.yaml
    cp ../tls.crt .
  fi
  run_renamed $overlay_steps 2
  assert_response "$2"
  assert_response "Included: $included"
  every_pod serves_tls "$2" || fail "a Pod of $instance lacks its certificate"
  expect 0 "kubectl exec deployment/$instance -- cat /etc/secrets/password" "^$password\$"
}

test_file_environments() {
  local before
  enter_project file-environments
  create_file_project
  add_password
  add_certificate
  update_role
  deploy_file_environment staging Preview &
  (deploy_file_environment prod Welcome)
  wait $!
  pass "$suite: two overlays serve their own files, included files and certificates"

  before=$(instance=prod-web project_containers)
  sed -i s/Welcome/Ciao/ for-prod/prod/default.conf
  assert_edit_reaches_only_prod
  [ "$(instance=prod-web project_containers)" = "$before" ] || fail "the edit replaced a Pod"
  delete_environments
}

# Creates a project with a leader, a Secret, and templates in subdirectories.
create_large_project() {
  local section=$templates#create-the-project
  mkdir conf.d
  echo 'add_header Included yes;' >conf.d/included.conf
  run_lines "$(commands_of "$section" 1 | sed -n 1p)"
  expect 0 "$(commands_of "$section" 1 | sed -n 2p | sed 's|--template|--template conf.d/included.conf &|')" 'included.conf at /etc/nginx/conf.d/'
  run_commands "$section" 2
  mkdir web/config/headers
  echo 'add_header Secret {{cfg.password}};' >web/config/headers/secret.conf
  printf 'include {{pkg.svc_config_path}}/%s/*.conf;\n' conf.d headers >>web/config/default.conf
  echo '- {name: web-headers, options: {immutable: true}, files: [config/headers/secret.conf]}' | add_generator
  sed -i '/mountPath: .*config *}$/a\            - {name: headers, mountPath: /kubesup/package/config/headers}' web/deployment.yaml
  echo '        - {name: headers, configMap: {name: web-headers}}' >>web/deployment.yaml
  add_secret_value
  echo '  - {name: web-tls, options: {disableNameSuffixHash: true}, literals: [tls.key=key]}' >>web/kustomization.yaml
  sed -i '/kubesup.dev\/reconfigure-/d; /kubesup.dev\/check:/d' web/deployment.yaml
  instance=web add_hook docs/how-to/elect-a-leader.md 2 check
  printf 'kubesup.dev/%s\n' 'files: secret/web-tls' 'reconfigure: restart' 'topology: leader' 'stability-window: 30s' | add_annotations
  expect 0 "cd web && kubesup rbac -k . >rbac.yaml && kubesup check --strict -k ."
}

deploy_template_environment() { # NAME GREETING
  local section=override-values-instead-of-files
  enter_environment "$@"
  run_renamed $section 1
  renamed_yaml $overlay_steps 1 | sed '/^configMapGenerator:/,$d' >"$1/kustomization.yaml"
  renamed_yaml $section 1 >>"$1/kustomization.yaml"
  echo "password = '$1-password'" >"$1/secrets.toml"
  renamed_yaml $section 2 >>"$1/kustomization.yaml"
  expect 0 "kubesup check -k $1" '/web-tls is not in the manifests'
  # This project's list has only the Secret.
  renamed_yaml give-an-environment-its-own-certificate 1 | sed 's|files: .*, |files: |' >>"$1/kustomization.yaml"
  run_renamed $overlay_steps 2
  assert_response "$2"
  assert_response 'Included: yes'
  assert_response "Secret: $1-password"
  await "a Pod of $instance is the leader" 90 'project_pods "{.status.podIP}" | grep -Fx "$(leader_address)"'
}

test_environments() {
  enter_project environments
  create_large_project
  deploy_template_environment staging Preview &
  (deploy_template_environment prod Welcome)
  wait $!
  pass "environments: two overlays serve their own values and the included files, and have their own leaders"

  echo 'greeting = "Ciao"' >for-prod/prod/values.toml
  assert_edit_reaches_only_prod
  delete_environments
}
