# The backend of the bind scenarios. It does not run kubesup. bind_trial.py sets the replicas and the preStop sleep.
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  nginx.conf: |
    daemon off;
    pid /tmp/pid;
    events {}
    http {
      access_log off;
      client_body_temp_path /tmp/1;
      fastcgi_temp_path /tmp/2;
      proxy_temp_path /tmp/3;
      scgi_temp_path /tmp/4;
      uwsgi_temp_path /tmp/5;
      # The "edit" that the client reads is the last part of the Pod's name.
      server { listen 8080; if ($hostname ~ (\w+)$) { return 200 edit-$1; } }
      server { listen 9102; return 200 metrics; }
    }
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          image: nginx:node
          imagePullPolicy: Never
          args: [-e, stderr, -c, /etc/web/nginx.conf]
          readinessProbe: {httpGet: {port: 8080}}
          volumeMounts: [{name: config, mountPath: /etc/web}, {name: tmp, mountPath: /tmp}]
      volumes: [{name: config, configMap: {name: web}}, {name: tmp, emptyDir: {}}]
