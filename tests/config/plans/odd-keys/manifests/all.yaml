apiVersion: v1
kind: Pod
metadata:
  name: odd-0
  annotations: {kubesup.dev/name: odd-keys, kubesup.dev/config: "odd-config,missing?"}
spec:
  containers: [{name: odd}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: odd-config}
data:
  odd-key: from-a-key
  z.yaml: |
    a b: from YAML
    "a table": {"$dollar": {"deep er": deeper}}
