# The fields that kustomize updates if an overlay renames an object.
nameReference:
  - kind: ServiceAccount
    fieldSpecs:
{{#each kinds}}
      - {kind: {{this}}, path: spec/template/spec/serviceAccount}
{{/each}}
  - kind: Service
    fieldSpecs:
{{#each kinds}}
      - {kind: {{this}}, path: spec/template/metadata/annotations/kubesup.dev\/service}
{{/each}}
{{#each kinds}}
  - kind: {{this}}
    fieldSpecs:
      - {kind: Role, path: rules/resourceNames}
{{/each}}
