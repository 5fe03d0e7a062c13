# The fields that kustomize updates if an overlay renames an object. It updates only a value that is exactly one name.
nameReference:
  - kind: Service
    fieldSpecs:
      - {kind: Deployment, path: spec/template/metadata/annotations/kubesup.dev\/service}
      # This label keeps the Pods of two overlays apart in one namespace.
      - {kind: Deployment, path: spec/template/metadata/labels/app.kubernetes.io\/instance}
      - {kind: Deployment, path: spec/selector/matchLabels/app.kubernetes.io\/instance}
      - {kind: PodDisruptionBudget, path: spec/selector/matchLabels/app.kubernetes.io\/instance}
      - {kind: Service, path: spec/selector/app.kubernetes.io\/instance}
  - kind: ConfigMap
    fieldSpecs:
      - {kind: Deployment, path: spec/template/metadata/annotations/kubesup.dev\/config}
      - {kind: Deployment, path: spec/template/metadata/annotations/kubesup.dev\/templates}
      - {kind: Deployment, path: spec/template/metadata/annotations/kubesup.dev\/hooks}
      - {kind: Deployment, path: spec/template/metadata/annotations/kubesup.dev\/files}
      - {kind: Deployment, path: spec/template/metadata/annotations/kubesup.dev\/env}
  - kind: Secret
    fieldSpecs:
      - {kind: Deployment, path: spec/template/metadata/annotations/kubesup.dev\/secrets}
  - kind: Deployment
    fieldSpecs:
      - {kind: Role, path: rules/resourceNames}
