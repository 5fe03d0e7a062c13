# A web server with a default readiness probe. probe_scenarios.py adds the command, with or without kubesup.
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {edit: first}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 8080}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: web}
rules:
  - {apiGroups: ["", discovery.k8s.io], resources: [pods, configmaps, endpointslices], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: web}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: web}
subjects: [{kind: ServiceAccount, name: default}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
      annotations:
        kubesup.dev/config: web
        kubesup.dev/service: web
        kubesup.dev/health-check: http://:8080/
    spec:
      containers:
        - name: web
          image: orphans:node
          readinessProbe:
            httpGet: {path: /, port: 8080}
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      volumes: [{name: kubesup, emptyDir: {}}]
