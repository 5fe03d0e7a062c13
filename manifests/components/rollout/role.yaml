apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-rollout
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kubesup.peers.default.rollout]
    verbs: [list, watch, patch]
  # kustomization.yaml sets the name of your workload.
  - apiGroups: [apps]
    resources: [deployments, statefulsets, daemonsets]
    resourceNames: [web]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-rollout
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-rollout
subjects:
  - kind: ServiceAccount
    name: kubesup
