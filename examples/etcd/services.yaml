# Gives each Pod a DNS name. The names must resolve before the Pods are ready, because readiness requires a quorum.
apiVersion: v1
kind: Service
metadata:
  name: etcd
  labels: {app.kubernetes.io/name: etcd}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: etcd}
  ports:
    - name: peer
      port: 2380
---
# Selects the ready members. Clients and the hooks use this Service.
apiVersion: v1
kind: Service
metadata:
  name: etcd-client
  labels: {app.kubernetes.io/name: etcd}
spec:
  selector: {app.kubernetes.io/name: etcd}
  ports:
    - name: client
      port: 2379
