apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  labels: {app.kubernetes.io/name: etcd}
spec:
  serviceName: etcd
  replicas: 3
  # Start all Pods together, because no member is ready without a quorum.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: etcd}
  template:
    metadata:
      labels: {app.kubernetes.io/name: etcd}
      annotations:
        kubesup.dev/config: etcd-config
        # Restart one member at a time after an edit, and roll back if the edit fails.
        kubesup.dev/rollout: canary
        kubesup.dev/rollout-max-unavailable: "1"
        # Do not start etcd until enough Pods exist for a quorum.
        kubesup.dev/min-members: majority
        kubesup.dev/health-check-interval: 5s
        kubesup.dev/health-check-timeout: 5s
    spec:
      serviceAccountName: etcd
      # etcd would read the variables of the Services, such as ETCD_CLIENT_PORT, as settings.
      enableServiceLinks: false
      # hooks/pre-stop can use about half of this time to leave the cluster.
      terminationGracePeriodSeconds: 90
      securityContext: {fsGroup: 65534, fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: etcd
          image: kubesup-etcd
          imagePullPolicy: IfNotPresent
          args: [run, --package, /etcd]
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: ETCDCTL_ENDPOINTS
              value: etcd-client:2379
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: supervisor
              containerPort: 9631
          # The probe must fail quickly, so that clients leave a member before kubesup restarts it.
          readinessProbe:
            httpGet: {path: /readyz, port: supervisor}
            periodSeconds: 1
            failureThreshold: 2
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
              mountPath: /kubesup
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
