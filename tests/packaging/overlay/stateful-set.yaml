apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: web
spec:
  serviceName: peers
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {kubesup.dev/supervised: "true"}
  template:
    metadata:
      labels: {kubesup.dev/supervised: "true"}
      annotations:
        kubesup.dev/config: config
        kubesup.dev/templates: templates
        kubesup.dev/hooks: hooks
        # Exit if a healthy program crashes, so that Kubernetes counts a restart.
        kubesup.dev/on-exit: restart-until-healthy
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
        # A rollout uses the health check to verify each edit.
        kubesup.dev/health-check: http://:8080/
    spec:
      serviceAccountName: kubesup
      containers:
        - name: main
          image: nginx
          # The image's usual command, with the rendered configuration file instead of the default file.
          args: [nginx, -c, /kubesup/svc/shop/config/nginx.conf, -g, "daemon off;"]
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
      volumes:
        - name: tmp
          emptyDir: {}
