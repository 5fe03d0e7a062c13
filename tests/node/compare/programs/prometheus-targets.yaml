# Prometheus watches its list of targets. It ignores an invalid list while it runs, but starts without any targets.
program: prometheus
checksum: false
container:
  args:
    - --config.file={{ .Values.paths.config }}/prometheus.yml
    - --web.listen-address=:8080
    - --storage.tsdb.path=/tmp/data
    - --log.level=warn
  readinessProbe: {httpGet: {path: /-/ready, port: main}, periodSeconds: 2, timeoutSeconds: 5}
files:
  prometheus.yml: |
    scrape_configs:
      - job_name: watched
        file_sd_configs: [{files: [targets.yml], refresh_interval: 5s}]
  targets.yml: |
    - targets: ["127.0.0.1:1"]
      labels: {edit: edit-{{ .Values.edit }}}
    {{ .Values.config }}
