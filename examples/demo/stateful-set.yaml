apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: demo
  labels: {app.kubernetes.io/name: demo}
spec:
  serviceName: demo
  replicas: 3
  # Start all Pods together. kubesup discovers members through the API server, so the order does not matter.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: demo}
  template:
    metadata:
      labels: {app.kubernetes.io/name: demo}
      annotations:
        kubesup.dev/config: demo-config
        # Try each edit on one Pod first, and roll back if it fails.
        kubesup.dev/rollout: canary
        # A short window keeps the demo quick. The default is 30s.
        kubesup.dev/stability-window: 5s
    spec:
      serviceAccountName: demo
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true}
      containers:
        - name: demo
          image: kubesup-demo
          imagePullPolicy: IfNotPresent
          args: [run, --package, /demo]
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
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
          resources:
            limits:
              cpu: "1"
              memory: 100Mi
            requests:
              cpu: 50m
              memory: 32Mi
          volumeMounts:
            - name: kubesup
              mountPath: /kubesup
      volumes:
        - name: kubesup
          emptyDir: {medium: Memory}
