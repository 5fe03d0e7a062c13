apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-secrets
rules:
  # List each Secret in the kubesup.dev/secrets, files and env annotations. Without resourceNames, the rule would expose
  # every Secret in the namespace.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [secrets]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-secrets
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-secrets
subjects:
  - kind: ServiceAccount
    name: kubesup
