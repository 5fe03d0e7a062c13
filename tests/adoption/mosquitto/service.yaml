apiVersion: v1
kind: Service
metadata:
  name: broker
spec:
  selector:
    app.kubernetes.io/instance: broker
  ports:
    - {port: 1883}
