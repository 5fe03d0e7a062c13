apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-replicas
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [web]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-replicas
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-replicas
subjects:
  - kind: ServiceAccount
    name: kubesup
