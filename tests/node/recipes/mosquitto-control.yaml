# A single broker without kubesup, and with the fastest readiness probe that Kubernetes allows.
apiVersion: v1
kind: Service
metadata: {name: control}
spec:
  selector: {app: control}
  ports: [{port: 1883}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: control}
spec:
  serviceName: control
  selector: {matchLabels: {app: control}}
  template:
    metadata: {labels: {app: control}}
    spec:
      securityContext: {runAsUser: 1883}
      containers:
        - name: main
          image: eclipse-mosquitto
          imagePullPolicy: IfNotPresent
          readinessProbe: {tcpSocket: {port: 1883}, periodSeconds: 1}
          volumeMounts: [{name: config, mountPath: /mosquitto/config}]
      volumes: [{name: config, configMap: {name: control}}]
