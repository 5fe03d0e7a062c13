program: nats
container:
  args: [-c, "{{ .Values.paths.config }}/nats.conf"]
  readinessProbe: {httpGet: {path: /healthz, port: 8222}, periodSeconds: 2, timeoutSeconds: 5}
files:
  nats.conf: |
    port: 8080
    http_port: 8222
    client_advertise: "edit-{{ .Values.edit }}:8080"
    {{ .Values.config }}
