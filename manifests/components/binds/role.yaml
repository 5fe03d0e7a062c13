apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-binds
rules:
  # List each bound Service by name. kubesup reads its kubesup.dev/export.<key> annotations.
  - apiGroups: [""]
    resources: [services]
    resourceNames: [postgres]
    verbs: [list, watch]
  # The endpoints of the bound Services. The base already grants this permission in the Pod's namespace.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # List kubesup.<Service>.<group> for each bound Service. Required only if a template reads `leader` or `first` of a
  # bind.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kubesup.postgres.default]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-binds
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-binds
subjects:
  # If this RoleBinding is in another namespace, add `namespace: <the Pod's namespace>` to the subject.
  - kind: ServiceAccount
    name: kubesup
