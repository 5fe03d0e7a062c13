# Deploy this project, and every later edit, with `kubectl apply -k .`.
# kustomize does not search directories: you must list each new file here.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - {{resource}}.yaml
  - service.yaml
{{#if replicas}}
  - disruption-budget.yaml
{{/if}}
  # The service account, its permissions and the rollout state. After you add a bind, a leader, a ConfigMap or a Secret
  # to the annotations, run `kubesup rbac -k . > rbac.yaml`. For a bind to another namespace, add `-n` with your own.
  # If you rename or remove one, keep its old rule until you need no undo. The previous Pods cannot start without it.
  - rbac.yaml
configurations:
  - names/references.yaml
{{#if (or copies claims)}}
# An init container must copy from the image that the program runs in.
replacements:
  - source:
      kind: {{kind}}
      name: {{yaml_name}}
      fieldPath: spec.template.spec.containers.[name=main].image
    targets:
      - select: {kind: {{kind}}, name: {{yaml_name~}} }
        fieldPaths:
{{#if copies}}
          - spec.template.spec.initContainers.[name=copy-files].image
{{/if}}
{{#if claims}}
          - spec.template.spec.initContainers.[name=prepare-volumes].image
{{/if}}
{{/if}}
configMapGenerator:
{{#if has_live_files}}
  # Your files. They share one ConfigMap, so an edit arrives whole or not at all. kubesup watches it, so its name is
  # fixed, and an edit replaces no Pod. `kubectl rollout undo` does not restore the files: revert the edit instead.
  # List a file in a subdirectory with a key that has two dots for each slash: DIR..FILE=files/DIR/FILE
{{#each live_directories}}
  # To add or remove a file in files/{{source}}/, change only this list. That replaces no Pod either.
{{/each}}
{{#if has_file_links}}
  # If the program reads another new file at a fixed path, also add it to kubesup.dev/link in {{resource}}.yaml, which
  # replaces the Pods. If it reads all files of a directory, `kubesup init --file DIR=PATH` avoids that step.
{{/if}}
  - name: {{name}}-files
    options: {disableNameSuffixHash: true}
    files:
{{#each live_entries}}
      - {{this}}
{{/each}}

{{/if}}
{{#if has_package}}
  # kubesup watches the values, so their name is fixed. It merges the keys in alphabetical order, and the prefix lets
  # an overlay's file override this one.
  - name: {{name}}-values
    options: {disableNameSuffixHash: true}
    files:
      - 00-values.toml=values.toml

  # The package has one ConfigMap for each directory, which {{resource}}.yaml mounts. Their names end in a hash, so an
  # edit is a rolling update, and `kubectl rollout undo` restores the previous files.
  # Pruning deletes the previous package. Its Pods keep running, but an undo or a replaced Pod then fails to mount it.
  - name: {{name}}-package
    options: {immutable: true}
    files:
      - default.toml
  # Hooks need a shell in the image. hooks/ has samples.
  - name: {{name}}-hooks
    options: {immutable: true}
    files:
      # - hooks/check
      # - hooks/health-check
      # - hooks/reconfigure
  # The templates, which kubesup renders to /kubesup/svc/{{name}}/config/.
{{#if has_file_links}}
  # If the program reads a new template at a fixed path, also add it to kubesup.dev/link in {{resource}}.yaml.
{{/if}}
{{#each template_directories}}
  - name: {{@root.name}}-{{suffix}}
    options: {immutable: true}
    files:
{{#each files}}
      - {{this}}
{{else}}
      # - config/FILE
{{/each}}
{{/each}}

# For passwords, create secrets.toml and keep it out of version control. Uncomment this generator, and env in
# {{resource}}.yaml. Templates read its values as they read the others, but values.toml overrides them.
# The Secret is released with the package: a wrong password stalls the update, and an undo restores the old password.
# If a controller renews a Secret, such as a certificate, name it in kubesup.dev/files or kubesup.dev/secrets instead.
# secretGenerator:
#   - name: {{name}}-secrets
#     options: {immutable: true}
#     files: [secrets.toml]
{{else}}
# For a password, create a file named password, and keep it out of version control. Uncomment this generator, and the
# two lines for the volume secrets in {{resource}}.yaml. The program can then read /etc/secrets/password.
# The Secret's name ends in a hash, so a change is a rolling update: a wrong password stalls it, and an undo restores
# the old password. If a controller renews a Secret, such as a certificate, add it to kubesup.dev/files instead.
# secretGenerator:
#   - name: {{name}}-secrets
#     options: {immutable: true}
#     files: [password]
{{/if}}
