# Run `kubectl edit configmap redis-config` to reconfigure Redis without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: redis-config
data:
  maxmemory: 64mb
