# Run `kubectl edit configmap nginx-config` to change these values. kubesup reloads nginx without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: nginx-config
data:
  worker_connections: "1024"
