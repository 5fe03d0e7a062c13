apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis
  labels: {app.kubernetes.io/name: redis}
spec:
  serviceName: redis
  replicas: 3
  # Start all Pods together, because a promotion needs responses from the other members.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: redis}
  template:
    metadata:
      labels: {app.kubernetes.io/name: redis}
      annotations:
        kubesup.dev/config: redis-config
        # Try each edit on one Pod first, and roll back if it fails.
        kubesup.dev/rollout: canary
        kubesup.dev/topology: leader
        # How often kubesup runs hooks/suitability to refresh this member's bid for leadership.
        kubesup.dev/suitability-interval: 2s
        # Replace a hung leader in about 25 seconds.
        kubesup.dev/health-check-interval: 2s
        kubesup.dev/health-check-timeout: 3s
        # Maintains the kubesup.dev/role label, which the redis-leader Service selects.
        kubesup.dev/role-label: "true"
    spec:
      serviceAccountName: redis
      enableServiceLinks: false
      securityContext: {fsGroup: 65534}
      containers:
        - name: redis
          image: kubesup-redis
          imagePullPolicy: IfNotPresent
          args: [run, --package, /redis]
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: REDIS_DATA
              value: /data
            # Without this Secret, Redis needs no password. To change the Secret, follow the README.
            - name: REDIS_PASSWORDS
              valueFrom: {secretKeyRef: {name: redis-passwords, key: passwords, optional: true}}
          ports:
            - name: redis
              containerPort: 6379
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
            - name: data
              mountPath: /data
            - name: kubesup
              mountPath: /kubesup
      volumes:
        # Keep the rendered files off the data volume. If kubesup cannot write them, a demotion must kill Redis.
        - name: kubesup
          emptyDir: {medium: Memory}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
