# The fields that kustomize updates if an overlay renames an object. It updates only a value that is exactly one name.
nameReference:
  - kind: Service
    fieldSpecs:
      - {kind: {{kind}}, path: spec/template/metadata/annotations/kubesup.dev\/service}
      # This label keeps the Pods of two overlays apart in one namespace.
      - {kind: {{kind}}, path: spec/template/metadata/labels/app.kubernetes.io\/instance}
      - {kind: {{kind}}, path: spec/selector/matchLabels/app.kubernetes.io\/instance}
      - {kind: PodDisruptionBudget, path: spec/selector/matchLabels/app.kubernetes.io\/instance}
      - {kind: Service, path: spec/selector/app.kubernetes.io\/instance}
  - kind: ConfigMap
    fieldSpecs:
      - {kind: {{kind}}, path: spec/template/metadata/annotations/kubesup.dev\/config}
      - {kind: {{kind}}, path: spec/template/metadata/annotations/kubesup.dev\/templates}
      - {kind: {{kind}}, path: spec/template/metadata/annotations/kubesup.dev\/hooks}
      - {kind: {{kind}}, path: spec/template/metadata/annotations/kubesup.dev\/files}
      - {kind: {{kind}}, path: spec/template/metadata/annotations/kubesup.dev\/env}
  - kind: Secret
    fieldSpecs:
      - {kind: {{kind}}, path: spec/template/metadata/annotations/kubesup.dev\/secrets}
  - kind: {{kind}}
    fieldSpecs:
      - {kind: Role, path: rules/resourceNames}
