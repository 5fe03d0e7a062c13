# Allows Pods to watch the Secrets in their kubesup.dev/secrets, files and env annotations. Replace the names in
# role.yaml with your own.
#
#   resources: [<base>]
#   components: [<this directory>]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
