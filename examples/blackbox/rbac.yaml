apiVersion: v1
kind: ServiceAccount
metadata:
  name: blackbox
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: blackbox
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [blackbox-templates]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: blackbox
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: blackbox
subjects:
  - kind: ServiceAccount
    name: blackbox
