apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector:
    app.kubernetes.io/instance: web
  ports:
    - {name: http, port: 80}
    - {name: https, port: 443}
