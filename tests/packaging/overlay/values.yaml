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
    # From: kubesup recipes nginx
    kubesup.dev/restart-if-changed: |
      ignore: [ \t]#[^"'\n]*$
      ignore: \b(return|add_header)[ \t]("([^"\\\n]|\\.)*"|'([^'\\\n]|\\.)*'|[^;"'\n])*;
      text: \b(?<name>daemon|master_process|quic_bpf)["']?\s+["']?(?i:on|off)\b
      text: \b(?<name>lock_file|ssl_engine|perl_modules|perl_require)["']?\s[^;{}]*;
      text: \b(?<name>ipv6only|rcvbuf|sndbuf|fastopen|so_keepalive|setfib)=[^\s;]*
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
