apiVersion: apps/v1
kind: Deployment
metadata:
  name: nginx
  labels: {app.kubernetes.io/name: nginx}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: nginx}
  template:
    metadata:
      labels: {app.kubernetes.io/name: nginx}
      annotations:
        # nginx's temporary files must not keep Cluster Autoscaler from removing a node.
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: kubesup-disk
        kubesup.dev/config: nginx-config
        # Try each edit on one Pod first, and roll back if it fails.
        kubesup.dev/rollout: canary
        kubesup.dev/service: nginx-peers
        # Binds the Service `web` as `backend` for hooks and templates. The Service's Pods do not need to run kubesup.
        kubesup.dev/bind: backend:web
        # If nginx refuses a reload, it only logs the error. A new worker confirms the reload.
        kubesup.dev/reconfigure: signal:HUP
        kubesup.dev/reconfigure-confirm: workers
        # Endpoint changes wait for this long if nginx refuses an edit. Raise the value if a reload takes longer.
        kubesup.dev/reconfigure-timeout: 5s
    spec:
      serviceAccountName: nginx
      enableServiceLinks: false
      containers:
        - name: nginx
          image: kubesup-nginx
          imagePullPolicy: IfNotPresent
          args: [run, --package, /nginx]
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          ports:
            - name: http
              containerPort: 8080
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
            - name: kubesup-disk
              mountPath: /kubesup/disk
      volumes:
        # The rendered files can contain Secrets, so they stay in memory. nginx's temporary files are on the disk.
        - name: kubesup
          emptyDir: {medium: Memory}
        - name: kubesup-disk
          emptyDir: {}
