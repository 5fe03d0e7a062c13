# Allows kubesup to record Events for its Pod, so that `kubectl describe pod` shows problems such as a rejected
# configuration. Without this component, kubesup reports them only in its log and HTTP API.
#
#   resources: [<base>]
#   components: [<this directory>]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
