# Routes clients to the ready nginx Pods.
apiVersion: v1
kind: Service
metadata:
  name: nginx
  labels: {app.kubernetes.io/name: nginx}
spec:
  selector: {app.kubernetes.io/name: nginx}
  ports:
    - name: http
      port: 80
      targetPort: http
---
# Lists all nginx Pods, including those that are not ready, so that they can coordinate rollouts.
apiVersion: v1
kind: Service
metadata:
  name: nginx-peers
  labels: {app.kubernetes.io/name: nginx}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: nginx}
  ports:
    - name: supervisor
      port: 9631
