# The permissions for the demo. The rules for Pods, EndpointSlices and Events cover the whole namespace, because the
# object names are not known in advance. The ConfigMap rules cover only demo-config and the rollout state.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: demo
  labels: {kubesup.dev/account: self-only}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: demo
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [demo-config]
    verbs: [list, watch]
  # manifests/components/rollout/policy.yaml limits the fields that a Pod can patch.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kubesup.demo.default.rollout]
    verbs: [list, watch, patch]
  # An edit waits for the workload's own rolling update.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [demo]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: demo
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: demo
subjects:
  - kind: ServiceAccount
    name: demo
