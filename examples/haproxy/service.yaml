# Routes clients to the ready HAProxy Pods.
apiVersion: v1
kind: Service
metadata:
  name: haproxy
  labels: {app.kubernetes.io/name: haproxy}
spec:
  selector: {app.kubernetes.io/name: haproxy}
  ports:
    - name: http
      port: 80
      targetPort: http
    - name: https
      port: 443
      targetPort: https
---
# Lists all HAProxy Pods, including those that are not ready, so that they can coordinate rollouts.
apiVersion: v1
kind: Service
metadata:
  name: haproxy-peers
  labels: {app.kubernetes.io/name: haproxy}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: haproxy}
  ports:
    - name: supervisor
      port: 9631
