apiVersion: v1
kind: Service
metadata:
  name: proxy
spec:
  selector:
    app.kubernetes.io/instance: proxy
  ports:
    - {port: 80, targetPort: http}
