# kubesup derives the names of the rollout state and the Lease from the Service, as kubesup.SERVICE.GROUP[.rollout].
# Remove the overlay's prefix or suffix from the state, and then put the Service's new name into both.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: {{name}}-state}
target: {kind: ConfigMap, name: kubesup.{{name}}.default.rollout}
patch: '[{"op": "replace", "path": "/metadata/name", "value": "kubesup.{{name}}.default.rollout"}]'
---
apiVersion: builtin
kind: ReplacementTransformer
metadata: {name: {{name}}-service}
replacements:
  - source: {kind: Service, name: {{yaml_name~}} }
    targets:
      - select: {kind: ConfigMap, name: kubesup.{{name}}.default.rollout}
        options: {delimiter: ., index: 1}
      - select: {kind: Role, name: "kubesup:{{name}}:{{name}}.default"}
        fieldPaths: ['rules.*.resourceNames.[=^kubesup\.{{name}}\.]']
        options: {delimiter: ., index: 1}
