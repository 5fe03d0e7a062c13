# The minimum permissions for kubesup. The rules for Pods and EndpointSlices cover the whole namespace, because the
# object names are not known in advance.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kubesup
  # The admission policies of the components select accounts by this label.
  labels: {kubesup.dev/account: self-only}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # List each ConfigMap that a kubesup.dev annotation names, such as config, hooks or templates.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [config]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup
subjects:
  - kind: ServiceAccount
    name: kubesup
