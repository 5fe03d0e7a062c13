kind: Pod
metadata: {name: memcached, annotations: {kubesup.dev/group: blue}}
spec:
  containers: [{name: memcached, env: [{name: KUBESUP_STRICT, value: "true"}]}]
---
kind: ConfigMap
metadata: {name: unused}
data: {}
