# Allows kubesup to watch Pods, EndpointSlices, one ConfigMap and the StatefulSet, to update the rollout state, and
# to record Events.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: etcd
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [etcd-config]
    verbs: [list, watch]
  # manifests/components/rollout/policy.yaml limits the fields that a Pod can patch.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kubesup.etcd.default.rollout]
    verbs: [list, watch, patch]
  # kubesup needs the replica count for min-members, and to detect a scale-down. An edit also waits for the
  # StatefulSet's own rolling update.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [etcd]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcd
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: etcd
subjects:
  - kind: ServiceAccount
    name: etcd
