# Allows Pods with the kubesup.dev/healthy readiness gate to set that condition. The Role grants patch on the status of
# every Pod in the namespace, so an admission policy restricts each Pod to its own condition. You need cluster
# administrator permissions to install the policy, which is cluster-scoped.
#
#   resources: [<base>]
#   components: [<this directory>]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
  - policy.yaml
