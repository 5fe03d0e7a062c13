# The output of helm template for a chart whose values make kubesup the entrypoint. The chart cannot remove its mount.
apiVersion: v1
kind: ServiceAccount
metadata: {name: web}
automountServiceAccountToken: true
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {nginx.conf: "workers 1 {{ unchanged }}\n"}
---
apiVersion: v1
kind: Secret
metadata: {name: web}
stringData: {tls.key: hunter1}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web, app.kubernetes.io/name: server}
      annotations:
        kubesup.dev/files: web
        kubesup.dev/service: web
        kubesup.dev/rollout: canary
        kubesup.dev/health-check: http://:80/health
        kubesup.dev/reconfigure: http://:80/reload
        kubesup.dev/check: test -d /
        # more annotations
    spec:
      serviceAccountName: web
      securityContext: {runAsNonRoot: true}
      terminationGracePeriodSeconds: 5
      initContainers:
        - name: kubesup
          image: kubesup
          args: [install, /kubesup]
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      containers:
        - {name: exporter, image: exporter, args: [--port=9100]}
        - name: app
          image: server:1
          command: [/kubesup/kubesup, run, --, server]
          args: [--config=/kubesup/svc/server/files/nginx.conf]
          securityContext: {readOnlyRootFilesystem: true}
          ports: [{name: http, containerPort: 80}]
          readinessProbe: {httpGet: {path: /readyz, port: 9631}}
          livenessProbe: {httpGet: {path: /livez, port: 9631}}
          volumeMounts:
            - {name: config, mountPath: /etc/app}
            - {name: tls, mountPath: /etc/tls}
            - {name: kubesup, mountPath: /kubesup}
      volumes:
        - {name: kubesup, emptyDir: {}}
        - {name: config, configMap: {name: web}}
        - {name: tls, secret: {secretName: web}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cache}
spec:
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec: {containers: [{name: cache, image: cache}]}
