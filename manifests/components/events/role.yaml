apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-events
rules:
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-events
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-events
subjects:
  - kind: ServiceAccount
    name: kubesup
