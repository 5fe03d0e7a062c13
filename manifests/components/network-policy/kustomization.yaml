# Blocks all ingress except to the program's ports and, from the same namespace, to the kubesup HTTP API. The policy
# selects Pods with the kubesup.dev/supervised label, and admits clients to the first eight TCP ports and the first eight
# UDP ports of a project. Otherwise, name the program's container port `http`, or patch the list of ports:
#
#   resources: [<base>]
#   components: [<this directory>]
#   patches:
#     - target: {kind: NetworkPolicy, name: kubesup}
#       patch: |-
#         - {op: replace, path: /spec/ingress/1/ports, value: [{protocol: TCP, port: 5432}]}
#
# The base has no NetworkPolicy, because a policy that omits the program's ports would block them.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network-policy.yaml
