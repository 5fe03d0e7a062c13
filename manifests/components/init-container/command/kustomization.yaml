# Part of the init-container component. Do not use it directly.
#
# A JSON patch cannot insert into a missing list. This component appends a placeholder to the first container's
# `command`, which creates the list if necessary. The parent component removes the placeholder and its ConfigMap.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: kubesup-placeholder
    options: {disableNameSuffixHash: true}
replacements:
  - source: {kind: ConfigMap, name: kubesup-placeholder}
    targets:
      - select: {kind: StatefulSet}
        fieldPaths: ["spec.template.spec.containers.0.command.[=kubesup-placeholder]"]
        options: {create: true}
      - select: {kind: Deployment}
        fieldPaths: ["spec.template.spec.containers.0.command.[=kubesup-placeholder]"]
        options: {create: true}
      - select: {kind: DaemonSet}
        fieldPaths: ["spec.template.spec.containers.0.command.[=kubesup-placeholder]"]
        options: {create: true}
