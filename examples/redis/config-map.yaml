# Run `kubectl edit configmap redis-config` to reconfigure Redis. The README lists the values that need no restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: redis-config
data:
  maxmemory: 64mb
