# Allows kubesup to watch Pods, EndpointSlices and one ConfigMap, to update the group's Lease and rollout state, to
# record Events, and to patch Pods. For an account with the label below, manifests/components/role-label/policy.yaml
# restricts each Pod to patching its own role label.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: redis
  labels:
    kubesup.dev/account: self-only
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: redis
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [redis-config]
    verbs: [list, watch]
  # manifests/components/rollout/policy.yaml limits the fields that a Pod can patch.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kubesup.redis.default.rollout]
    verbs: [list, watch, patch]
  # An edit waits for the workload's own rolling update, and a promotion needs the number of replicas.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [redis]
    verbs: [list, watch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kubesup.redis.default]
    verbs: [list, watch, create, update]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: redis
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: redis
subjects:
  - kind: ServiceAccount
    name: redis
