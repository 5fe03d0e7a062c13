# Helm values that produce the same objects as the kustomize overlay in this directory.
#
#   helm install shop manifests/helm -f tests/packaging/overlay/values.yaml \
#     --set-file 'templates.nginx\.conf=tests/packaging/overlay/nginx.conf' \
#     --set-file hooks.check=tests/packaging/overlay/check
components: {leader: true, roleLabel: true, events: true, networkPolicy: true}
workload:
  name: web
  replicas: 3
  image: nginx
  args: [nginx, -c, /kubesup/svc/shop/config/nginx.conf, -g, "daemon off;"]
  annotations:
    # If nginx refuses a reload, it only logs the error. A new worker confirms the reload.
    kubesup.dev/reconfigure: signal:HUP
    kubesup.dev/reconfigure-confirm: workers
    kubesup.dev/health-check: http://:8080/
  container:
    ports:
      - {name: http, containerPort: 8080}
      - {name: supervisor, containerPort: 9631}
    readinessProbe:
      httpGet: {path: /readyz, port: supervisor}
    livenessProbe:
      httpGet: {path: /livez, port: supervisor}
    resources:
      limits: {memory: 100Mi}
      requests: {cpu: 50m, memory: 32Mi}
    volumeMounts:
      - {name: tmp, mountPath: /tmp}
  pod:
    volumes:
      - name: tmp
        emptyDir: {}
  spec:
    podManagementPolicy: Parallel
