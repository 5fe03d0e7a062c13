apiVersion: v1
kind: Secret
metadata: {name: database}
stringData: {password: sesame}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kubesup.database.default.rollout}
---
apiVersion: v1
kind: Service
metadata: {name: database}
spec:
  clusterIP: None
  selector: {app: database}
  ports: [{name: port, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: database-leader}
spec:
  selector: {app: database, kubesup.dev/role: leader}
  ports: [{name: port, port: 6379}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: database}
spec:
  serviceName: database
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: database}}
  template:
    metadata:
      labels: {app: database}
      annotations:
        kubesup.dev/secrets: database
        kubesup.dev/rollout: canary
        kubesup.dev/role-label: "true"
    spec:
      serviceAccountName: database
      initContainers:
        - name: kubesup
          image: kubesup:KUBESUP_TAG
          args: [install, /kubesup]
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      containers:
        - name: database
          image: acme/database:node
          command: [/kubesup/kubesup, run, acme/database, --topology, leader, --cache, /kubesup/cache]
          readinessProbe: {httpGet: {path: /readyz, port: 9631}, periodSeconds: 1}
          livenessProbe: {httpGet: {path: /livez, port: 9631}}
          volumeMounts:
            - {name: kubesup, mountPath: /kubesup}
            - {name: services, mountPath: /hab/svc}
            - {name: disk, mountPath: /hab/disk}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        - {name: kubesup, emptyDir: {medium: Memory}}
        - {name: services, emptyDir: {medium: Memory}}
        - {name: disk, emptyDir: {}}
        - name: token   # only root can read it, so the program cannot forge the configuration of new Pods
          projected:
            defaultMode: 0400
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3607}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt, mode: 0444}]}
              - downwardAPI: {items: [{path: namespace, mode: 0444, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}
