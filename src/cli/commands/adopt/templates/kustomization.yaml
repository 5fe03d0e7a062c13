# Adds kubesup to the workloads of the parent directory. To remove kubesup, revert the commit that added this directory.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  # kubesup's permissions, and the rollout state.
  - rbac.yaml
{{#if has_objects}}
  - objects.yaml
{{/if}}
configurations:
  - names/references.yaml
{{#if generators}}
# An edit of a live ConfigMap replaces no Pod, so its name must not change.
configMapGenerator:
{{#each generators}}
  - name: {{name}}
{{#if namespace}}
    namespace: {{namespace}}
{{/if}}
    behavior: merge
    options: {disableNameSuffixHash: true}
{{/each}}
{{/if}}
patches:
{{#each workloads}}
  # {{file}} replaces these fields, so a change to them in the original manifest would have no effect.
  # If one of these tests fails, make your change in that patch too, and then update the value here.
  - target: {{target}}
    patch: |
{{#each guards}}
      - {{this}}
{{/each}}
  - path: {{file}}
{{#if @root.needs_targets}}
    target: {{target}}
{{/if}}
{{/each}}
{{#if has_copies}}
# An init container must copy from the image that the program runs in.
replacements:
{{#each workloads}}
{{#if has_copies}}
  - source: {{source}}
    targets:
      - select: {{target}}
        fieldPaths: ["spec.template.spec.initContainers.[name=kubesup-copy].image"]
{{/if}}
{{/each}}
{{/if}}
