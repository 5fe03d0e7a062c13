apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-role-label
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-role-label
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-role-label
subjects:
  - kind: ServiceAccount
    name: kubesup
