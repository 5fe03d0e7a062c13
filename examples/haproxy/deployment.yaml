apiVersion: apps/v1
kind: Deployment
metadata:
  name: haproxy
  labels: {app.kubernetes.io/name: haproxy}
spec:
  replicas: 3
  selector:
    matchLabels: {app.kubernetes.io/name: haproxy}
  template:
    metadata:
      labels: {app.kubernetes.io/name: haproxy}
      annotations:
        kubesup.dev/config: haproxy-config
        # Try each edit on one Pod first, and roll back if it fails.
        kubesup.dev/rollout: canary
        kubesup.dev/service: haproxy-peers
        # Binds the Service `web` as `backend` for hooks and templates. The Service's Pods do not need to run kubesup.
        kubesup.dev/bind: backend:web
        kubesup.dev/files: secret/haproxy-tls
        # On SIGUSR2, the HAProxy master starts a new worker and passes the listening sockets to it.
        kubesup.dev/reconfigure: signal:USR2
        kubesup.dev/reconfigure-confirm: 'line:^\[NOTICE\] +\(\d+\) : Loading success\.$'
        # Endpoint changes wait for this long if HAProxy refuses an edit. Raise the value if a reload takes longer.
        kubesup.dev/reconfigure-timeout: 5s
        # Send a request through the proxy, so that the check fails if an edit breaks the routing.
        kubesup.dev/health-check: http://:8080/
        kubesup.dev/health-check-interval: 5s
    spec:
      serviceAccountName: haproxy
      enableServiceLinks: false
      containers:
        - name: haproxy
          image: kubesup-haproxy
          imagePullPolicy: IfNotPresent
          args: [run, --package, /haproxy, --, haproxy, -W, -db, -f, /kubesup/svc/haproxy/config/haproxy.cfg]
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          ports:
            - name: http
              containerPort: 8080
            - name: https
              containerPort: 8443
            - name: supervisor
              containerPort: 9631
          readinessProbe:
            httpGet: {path: /readyz, port: supervisor}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: supervisor}
            periodSeconds: 10
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            runAsUser: 65534
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - name: kubesup
              mountPath: /kubesup
      volumes:
        # The certificate's key must not reach the node's disk.
        - name: kubesup
          emptyDir: {medium: Memory}
