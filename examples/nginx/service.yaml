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
