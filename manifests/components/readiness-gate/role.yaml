apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-readiness-gate
rules:
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-readiness-gate
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-readiness-gate
subjects:
  - kind: ServiceAccount
    name: kubesup
