# Deploy this project, and every later edit, with `kubectl apply -k .`.
# kustomize does not search directories: you must list each new template, hook or manifest here.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - deployment.yaml
  - service.yaml
  - disruption-budget.yaml
  # The service account, its permissions and the rollout state. After you add a bind, a leader, a ConfigMap or a Secret
  # to deployment.yaml, run `kubesup rbac -k . > rbac.yaml`. For a bind to another namespace, add `-n` with your own.
  - rbac.yaml
# kubesup watches these ConfigMaps. A hash in their names would replace the Pods after each edit.
generatorOptions:
  disableNameSuffixHash: true
configMapGenerator:
  # The values for templates and hooks. The files are merged in alphabetical order.
  - name: {{name}}-values
    files:
      - default.toml
      - values.toml
  # The templates, which kubesup renders to /kubesup/svc/{{name}}/config/.
  - name: {{name}}-templates
    files:
{{#each templates}}
      - config/{{this}}
{{else}}
      # - config/FILE
{{/each}}
  # The hooks are inactive samples, and need a shell in the image. Edit a hook before you enable it.
  - name: {{name}}-hooks
    files:
      # - hooks/check
      # - hooks/health-check
      # - hooks/reconfigure
