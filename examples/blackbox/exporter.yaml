# Reloads a program with an HTTP request instead of a hook, so the image does not need a shell.
# See docs/how-to/check-and-reload.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: blackbox-templates
data:
  blackbox.yml: |
    modules:
      http_2xx: {prober: http, timeout: 5s}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: blackbox
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: blackbox}
  template:
    metadata:
      labels: {app.kubernetes.io/name: blackbox}
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: kubesup-binary
        kubesup.dev/templates: blackbox-templates
        kubesup.dev/check: /bin/blackbox_exporter --config.check --config.file=/kubesup/svc/blackbox/config/blackbox.yml
        # The response reports a refused reload, so the request needs no reconfigure-confirm.
        kubesup.dev/reconfigure: http://:9115/-/reload
    spec:
      serviceAccountName: blackbox
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534}
      initContainers:
        - name: kubesup
          # `make image` writes this image to target/image/kubesup.tar. Load it into your cluster, or push it to a
          # registry and update the name.
          image: kubesup:0.2.0
          args: [install, /kubesup]
          volumeMounts: [{name: kubesup-binary, mountPath: /kubesup}]
      containers:
        - name: blackbox
          image: prom/blackbox-exporter
          command: [/kubesup/kubesup, run, --]
          args: [/bin/blackbox_exporter, --config.file=/kubesup/svc/blackbox/config/blackbox.yml]
          ports:
            - {name: http, containerPort: 9115}
            - {name: supervisor, containerPort: 9631}
          readinessProbe: {httpGet: {path: /readyz, port: supervisor}}
          livenessProbe: {httpGet: {path: /livez, port: supervisor}}
          volumeMounts:
            - {name: kubesup, mountPath: /kubesup}
            - {name: kubesup-binary, mountPath: /kubesup/kubesup, subPath: kubesup, readOnly: true}
      volumes:
        - {name: kubesup, emptyDir: {medium: Memory}}
        - {name: kubesup-binary, emptyDir: {}}
