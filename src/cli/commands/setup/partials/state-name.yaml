# kubesup derives the names of the rollout state and the Lease from the Service, as kubesup.SERVICE.GROUP[.rollout].
# Remove the overlay's prefix or suffix from the state, and then put the Service's new name into both.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: {{service}}-state}
target: {kind: ConfigMap, name: kubesup.{{service}}.default.rollout}
patch: '[{"op": "replace", "path": "/metadata/name", "value": "kubesup.{{service}}.default.rollout"}]'
---
apiVersion: builtin
kind: ReplacementTransformer
metadata: {name: {{service}}-service}
replacements:
  - source: {kind: Service, name: {{yaml_service~}} }
    targets:
      - select: {kind: ConfigMap, name: kubesup.{{service}}.default.rollout}
        options: {delimiter: ., index: 1}
      - select: {kind: Role, name: "kubesup:{{account}}:{{service}}.default"}
        fieldPaths: ['rules.*.resourceNames.[=^kubesup\..+\.default]']
        options: {delimiter: ., index: 1}
