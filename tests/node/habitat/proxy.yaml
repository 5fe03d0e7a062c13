apiVersion: v1
kind: ConfigMap
metadata: {name: proxy}
data: {edition: first}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kubesup.proxy.default.rollout}
---
apiVersion: v1
kind: Service
metadata: {name: proxy}
spec:
  selector: {app: proxy}
  ports: [{name: port, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: proxy}
spec:
  replicas: 2
  selector: {matchLabels: {app: proxy}}
  template:
    metadata:
      labels: {app: proxy}
      annotations:
        kubesup.dev/service: proxy
        kubesup.dev/config: proxy
        kubesup.dev/rollout: canary
        kubesup.dev/stability-window: 3s
        kubesup.dev/health-check: tcp://:8080
    spec:
      serviceAccountName: proxy
      initContainers:
        - name: kubesup
          image: kubesup:KUBESUP_TAG
          args: [install, /kubesup]
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      containers:
        - name: proxy
          image: acme/proxy:node
          command: [/kubesup/kubesup, run, acme/proxy, --bind, 'backend:web', --cache, /kubesup/cache]
          readinessProbe: {httpGet: {path: /readyz, port: 9631}, periodSeconds: 1}
          livenessProbe: {httpGet: {path: /livez, port: 9631}}
          volumeMounts:
            - {name: kubesup, mountPath: /kubesup}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        - {name: kubesup, emptyDir: {medium: Memory}}
        - name: token   # only root can read it, so the program cannot forge the configuration of new Pods
          projected:
            defaultMode: 0400
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3607}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt, mode: 0444}]}
              - downwardAPI: {items: [{path: namespace, mode: 0444, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{name: port, port: 8000}]
---
# Each backend responds with the name of its Pod.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: acme/proxy:node
          command: [sh, -c, 'mkdir /www && echo $HOSTNAME >/www/index.html && exec httpd -f -p 8000 -h /www']
