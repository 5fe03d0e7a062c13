# The control. It mounts only the file, so that the image's other files in that directory stay visible.
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: $port}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
        - name: main
          image: $image
          command: $command
          readinessProbe: {tcpSocket: {port: $port}, periodSeconds: 1, timeoutSeconds: 5}
          volumeMounts:
            - {name: config, mountPath: $path, subPath: $file}
      volumes:
        - {name: config, configMap: {name: web}}
