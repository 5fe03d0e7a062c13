# Allows kubesup to watch Pods, EndpointSlices, one ConfigMap, the certificate and the bound Service, to update the
# rollout state, and to record Events.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: haproxy
  labels: {kubesup.dev/account: self-only}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: haproxy
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [haproxy-config]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [haproxy-tls]
    verbs: [list, watch]
  # manifests/components/rollout/policy.yaml limits the fields that a Pod can patch.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kubesup.haproxy-peers.default.rollout]
    verbs: [list, watch, patch]
  # An edit waits for the workload's own rolling update.
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [haproxy]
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
  name: haproxy
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: haproxy
subjects:
  - kind: ServiceAccount
    name: haproxy
