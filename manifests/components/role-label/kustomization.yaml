# Allows Pods with kubesup.dev/role-label: "true" to set their kubesup.dev/role label. The Role grants patch on every
# Pod in the namespace, so an admission policy restricts each Pod to its own label. You need cluster administrator
# permissions to install the policy, which is cluster-scoped.
#
#   resources: [<base>]
#   components: [<this directory>]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
  - policy.yaml
