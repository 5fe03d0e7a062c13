title: Prometheus
summary: It reloads, and keeps its data in memory.
images: [prom/prometheus, quay.io/prometheus/prometheus]
files:
  prometheus.yml: /etc/prometheus/prometheus.yml
  "*": /etc/prometheus/
kind: statefulset
replicas: 1
user: "65534:65534"
storage: 8Gi
chart-command: [/bin/prometheus, "--config.file={{file}}", --storage.tsdb.path=/prometheus]
health-check: http://pod-ip:{{port}}/-/ready
check: promtool check config {{file}}
reconfigure: signal:HUP
# The alternatives are the formats of Prometheus 2 and 3.
reconfigure-confirm: 'line:^(ts=\S+ caller=\S+ level=info|time=\S+ level=INFO source=\S+) msg="Completed loading of configuration file" '
reconfigure-error: '^(ts=\S+ caller=\S+ level=error|time=\S+ level=ERROR source=\S+) msg="(Error reloading config|Failed to apply configuration)" '
restart-if-changed: |
  files: {{name}}
  ignore: [ \t]+#([^"\n]|"[^"\n]*")*$
  settings: rule_query_offset, metric_name_validation_scheme, floats
example: {image: prom/prometheus, file: prometheus.yml}
tested-version: "2.42"
reload-cost: No query fails.
notes: |
  For each file of rules, add a flag such as `--file rules.yml`, and list the file in `rule_files` with a relative path.
  The check and the rollback then include the rules.
