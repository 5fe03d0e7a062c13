# Allows kubesup to watch Pods, EndpointSlices, one ConfigMap and the bound Service, to update the rollout state, and
# to record Events.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: nginx
  labels: {kubesup.dev/account: self-only}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: nginx
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [nginx-config]
    verbs: [list, watch]
  # manifests/components/rollout/policy.yaml limits the fields that a Pod can patch.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kubesup.nginx-peers.default.rollout]
    verbs: [list, watch, patch]
  # An edit waits for the workload's own rolling update.
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [nginx]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [services]
    resourceNames: [web]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: nginx
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: nginx
subjects:
  - kind: ServiceAccount
    name: nginx
