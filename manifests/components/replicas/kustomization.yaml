# Allows Pods to watch the replica count of their StatefulSet, for kube.replicas, min-members or a pre-stop hook.
# Replace the name in role.yaml with your own.
#
#   resources: [<base>]
#   components: [<this directory>]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
