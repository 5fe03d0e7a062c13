apiVersion: apps/v1
kind: Deployment
metadata: {name: tomcat, namespace: shop}
spec:
  selector: {}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tomcat, app.kubernetes.io/version: "10.1.0"}
      annotations: {kubesup.dev/config: tomcat-config}
    spec:
      containers:
        - name: tomcat
          ports: [{name: http, containerPort: 8080}]
          resources: {limits: {memory: 1Gi, cpu: 1500m}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: tomcat-config, namespace: shop}
data:
  server.max_threads: "400"
  more.toml: |
    [java.properties]
    "user.language" = "en"
