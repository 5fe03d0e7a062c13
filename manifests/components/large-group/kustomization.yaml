# Allows the Pods of a canary rollout to create, read and patch the 32 ConfigMaps in which a group of more than 200 Pods
# stores its reports. Add it to a DaemonSet, and to any other workload that can grow beyond 200 Pods.
#
#   components: [<manifests/components/rollout>, <this directory>]
#
# The ConfigMaps must be named kubesup.<peer Service>.<group>.rollout.NN. If your overlay has a namePrefix, set the
# names with `replacements`:
#
#   - source: {kind: Service, name: peers, fieldPath: metadata.name}
#     targets:
#       - select: {kind: Role, name: kubesup-large-group}
#         fieldPaths: ["rules.0.resourceNames.*"]
#         options: {delimiter: ".", index: 1}
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
