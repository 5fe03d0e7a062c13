# Allows Pods to select ConfigMaps by label (kubesup.dev/files: label:KEY=VALUE). RBAC cannot restrict access by label,
# so the Role covers every ConfigMap in the namespace.
#
#   resources: [<base>]
#   components: [<this directory>]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
