apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-leader
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kubesup.peers.default]
    verbs: [list, watch, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-leader
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-leader
subjects:
  - kind: ServiceAccount
    name: kubesup
