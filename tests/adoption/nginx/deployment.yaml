apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/instance: web
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: web
    spec:
      containers:
        - name: nginx
          image: nginx
          ports:
            - {name: http, containerPort: 80}
            - {name: https, containerPort: 443}
          readinessProbe:
            httpGet: {path: /, port: http}
          livenessProbe:
            httpGet: {path: /, port: http}
          lifecycle:
            # Keep serving until the Service has removed the Pod.
            preStop:
              exec: {command: [sleep, "5"]}
          volumeMounts:
            - {name: conf, mountPath: /etc/nginx/conf.d}
            - {name: tls, mountPath: /etc/nginx/tls, readOnly: true}
      volumes:
        - name: conf
          configMap: {name: web-conf}
        - name: tls
          secret: {secretName: web-tls}
