# The output of helm template for a typical chart. The test Pod inherits the server's labels and annotations.
apiVersion: v1
kind: ServiceAccount
metadata: {name: web}
automountServiceAccountToken: true
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {server: "workers 1 {{ unchanged }}\n", unused: first}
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
      labels: {app: web, version: v1, kubesup.dev/inject: app}
      annotations:
        kubesup.dev/entrypoint: /entrypoint.sh
        kubesup.dev/reconfigure: http://:80/reload
        kubesup.dev/check: test -d /
        # more annotations
    spec:
      serviceAccountName: web
      terminationGracePeriodSeconds: 5
      containers:
        - {name: exporter, image: exporter, args: [run, --port=9100]}
        - name: app
          image: server:1
          args: [--config, /etc/app/conf/server.conf]
          securityContext: {readOnlyRootFilesystem: true}
          ports: [{name: http, containerPort: 80}]
          readinessProbe: {httpGet: {path: /readyz, port: http}}
          livenessProbe: {tcpSocket: {port: 81}}
          volumeMounts:
            - {name: config, mountPath: /etc/app}
            - {name: tls, mountPath: /etc/tls}
      volumes:
        - {name: config, configMap: {name: web, items: [{key: server, path: conf/server.conf}]}}
        - {name: tls, secret: {secretName: web}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cache}
spec:
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache, kubesup.dev/inject: "false"}}
    spec: {containers: [{name: cache, image: cache}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: web-test
  labels: {kubesup.dev/inject: app}
  annotations: {helm.sh/hook: test, kubesup.dev/reconfigure: "signal:HUP"}
spec: {serviceAccountName: web, restartPolicy: Never, containers: [{name: test, image: test}]}
