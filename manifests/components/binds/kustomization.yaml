# Allows Pods to watch the Services in their kubesup.dev/bind annotation. Replace the names in role.yaml with your own.
#
#   resources: [<base>]
#   components: [<this directory>]
#
# To bind a Service in another namespace, create the same Role and RoleBinding in that namespace. See role.yaml.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
