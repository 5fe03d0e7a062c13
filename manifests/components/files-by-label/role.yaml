apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-files-by-label
rules:
  # The API server rejects a list or watch by label if the rule has resourceNames.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-files-by-label
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-files-by-label
subjects:
  - kind: ServiceAccount
    name: kubesup
