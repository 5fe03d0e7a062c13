# Run `kubectl edit configmap etcd-config` to restart the members with new settings, one at a time.
apiVersion: v1
kind: ConfigMap
metadata:
  name: etcd-config
data:
  snapshot_count: "10000"
