# Runs the unmodified nginx image under kubesup. Deploy with `kubectl apply -k tests/packaging/overlay`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namePrefix: shop-
labels:
  - pairs: {app.kubernetes.io/name: shop}
    includeSelectors: true
    includeTemplates: true
resources:
  - ../../../manifests/base
  - stateful-set.yaml
components:
  - ../../../manifests/components/rollout
  - ../../../manifests/components/leader
  - ../../../manifests/components/role-label
  - ../../../manifests/components/events
  - ../../../manifests/components/network-policy
  - ../../../manifests/components/init-container
  - ../../../manifests/components/restricted
# Keep ConfigMap names stable. kubesup watches their content, and a new name would replace the Pods.
generatorOptions: {disableNameSuffixHash: true}
configMapGenerator:
  - name: templates
    files: [nginx.conf]
  - name: hooks
    files: [check]
patches:
  # Allow kubesup to watch the generated ConfigMaps.
  - target: {kind: Role, name: kubesup}
    patch: |-
      - {op: add, path: /rules/2/resourceNames/-, value: templates}
      - {op: add, path: /rules/2/resourceNames/-, value: hooks}
# kustomize adds the name prefix to Roles and references, but not to annotations or the middle of a name.
replacements:
  - source: {kind: ConfigMap, name: config, fieldPath: metadata.name}
    targets:
      - select: {kind: StatefulSet}
        fieldPaths: ["spec.template.metadata.annotations.[kubesup.dev/config]"]
  - source: {kind: ConfigMap, name: templates, fieldPath: metadata.name}
    targets:
      - select: {kind: StatefulSet}
        fieldPaths: ["spec.template.metadata.annotations.[kubesup.dev/templates]"]
  - source: {kind: ConfigMap, name: hooks, fieldPath: metadata.name}
    targets:
      - select: {kind: StatefulSet}
        fieldPaths: ["spec.template.metadata.annotations.[kubesup.dev/hooks]"]
  # The Lease is named kubesup.<peer Service>.<group>, and the rollout state has the same name with a suffix.
  - source: {kind: Lease, fieldPath: "metadata.labels.[app.kubernetes.io/managed-by]"}
    targets:
      - select: {kind: Lease}
        fieldPaths: [metadata.name]
        options: {delimiter: ".", index: 0}
      - select: {kind: ConfigMap, name: kubesup.peers.default.rollout}
        fieldPaths: [metadata.name]
        options: {delimiter: ".", index: 0}
  - source: {kind: Service, name: peers, fieldPath: metadata.name}
    targets:
      - select: {kind: Lease}
        fieldPaths: [metadata.name]
        options: {delimiter: ".", index: 1}
      - select: {kind: ConfigMap, name: kubesup.peers.default.rollout}
        fieldPaths: [metadata.name]
        options: {delimiter: ".", index: 1}
      - select: {kind: Role, name: kubesup-leader}
        fieldPaths: [rules.0.resourceNames.0]
        options: {delimiter: ".", index: 1}
