# Lists all members, including those that are not ready, so that peers discover a replica before it has loaded its data.
# Clients can send reads to this Service.
apiVersion: v1
kind: Service
metadata:
  name: redis
  labels: {app.kubernetes.io/name: redis}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: redis}
  ports:
    - name: redis
      port: 6379
---
# Selects the leader. Clients send writes to this Service.
apiVersion: v1
kind: Service
metadata:
  name: redis-leader
  labels: {app.kubernetes.io/name: redis}
spec:
  selector:
    app.kubernetes.io/name: redis
    kubesup.dev/role: leader
  ports:
    - name: redis
      port: 6379
