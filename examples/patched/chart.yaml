# A workload without kubesup, such as the output of `helm template`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: lb
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: lb
data:
  haproxy.cfg: |
    global
      maxconn 1000
    defaults
      mode http
      timeout connect 5s
      timeout client 30s
      timeout server 30s
    frontend web
      bind :8080
      http-request return status 200 content-type text/plain string hello
---
apiVersion: v1
kind: Service
metadata:
  name: lb
spec:
  selector: {app: lb}
  ports:
    - {name: http, port: 80, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: lb
spec:
  replicas: 3
  selector:
    matchLabels: {app: lb}
  template:
    metadata:
      labels: {app: lb}
      annotations:
        checksum/config: 9f2c41d7
    spec:
      serviceAccountName: lb
      containers:
        - name: haproxy
          image: haproxy:3.2
          args: [-f, /usr/local/etc/haproxy/haproxy.cfg]
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /, port: http}
            periodSeconds: 2
          livenessProbe:
            tcpSocket: {port: http}
          securityContext:
            allowPrivilegeEscalation: false
            runAsNonRoot: true
            runAsUser: 99
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: config, mountPath: /usr/local/etc/haproxy}
      volumes:
        - {name: config, configMap: {name: lb}}
