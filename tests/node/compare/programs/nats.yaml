program: nats
configPath: /etc/nats
container:
  args: [-c, /etc/nats/nats.conf]
  readinessProbe: {httpGet: {path: /healthz, port: 8222}, periodSeconds: 2, timeoutSeconds: 5}
files:
  nats.conf: |
    port: 8080
    http_port: 8222
    mappings: {question: edit-{{ .Values.edit }}}
    {{ .Values.config }}
