program: prometheus
container:
  args:
    - --config.file={{ .Values.paths.config }}/prometheus.yml
    - --web.listen-address=:8080
    - --web.enable-lifecycle
    - --storage.tsdb.path=/tmp/data
    - --log.level=warn
  readinessProbe: {httpGet: {path: /-/ready, port: main}, periodSeconds: 2, timeoutSeconds: 5}
files:
  prometheus.yml: |
    global:
      external_labels: {edit: edit-{{ .Values.edit }}}
    {{ .Values.config }}
