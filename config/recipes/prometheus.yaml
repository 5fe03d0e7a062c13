title: Prometheus
summary: It reloads, and keeps its data in memory.
images: [prom/prometheus, quay.io/prometheus/prometheus]
files:
  prometheus.yml: /etc/prometheus/prometheus.yml
  "*": /etc/prometheus/
kind: statefulset
replicas: 1
user: "65534:65534"
ports: [9090]
storage: 8Gi
chart-command: [/bin/prometheus, "--config.file={{file}}", --storage.tsdb.path=/prometheus]
health-check: http://pod-ip:{{port}}/-/ready
check: promtool check config {{file}}
reconfigure: signal:HUP
# The alternatives are the formats of Prometheus 2, which changed the order of its fields, of 3, and JSON.
reconfigure-confirm: 'line:^((ts=\S+ caller=\S+ level=info|level=info ts=\S+ caller=\S+|time=\S+ level=INFO source=\S+) msg=|\{.*,"msg":)"Completed loading of configuration file"'
reconfigure-error: '^((ts=\S+ caller=\S+ level=error|level=error ts=\S+ caller=\S+|time=\S+ level=ERROR source=\S+) msg=|\{.*,"msg":)"(Error reloading config|Failed to apply configuration)"'
# A reload leaves the old external labels in the templates of alerts. The labels have arbitrary names, so the second
# section removes the other top-level blocks and global settings, and compares the rest.
restart-if-changed: |
  files: {{name}}
  ignore: [ \t]+#([^"\n]|"[^"\n]*")*$
  settings: rule_query_offset, metric_name_validation_scheme, floats
  files: {{name}}
  ignore: [ \t]+#([^"\n]|"[^"\n]*")*$
  ignore: (?s)^(alerting|otlp|remote_\w+|rule_files|runtime|scrape_config\w+|storage|tracing):( *[\[{]|\n).*?(^global:|\z)
  ignore: ^(- |(scrape_\w+|evaluation_interval|query_log_file|\w+_limit|keep_dropped_targets):).*\n
  text: (?s)\bexternal_labels\b.*
adoption:
  requirements:
    - for: reconfigure-confirm
      if: {command: '--log\.level[ =](warn|error)'}
      message: >-
        the --log.level hides the confirmation of a reload; set it to info, or add --web.enable-lifecycle and pass
        --reconfigure http://:{{port}}/-/reload
example: {image: prom/prometheus, file: prometheus.yml}
tested-version: "2.42"
reload-cost: No query fails, and idle connections stay open.
notes: |
  The project runs a single Pod, with a claim for its data. For each file of rules, add a flag such as
  `--file rules.yml`, and list the file in `rule_files` with a relative path. The check and the rollback then include
  the rules.

  kubesup reads the confirmation from the log, so keep the default `--log.level`. Otherwise, run Prometheus with
  `--web.enable-lifecycle`, and use `--reconfigure http://:9090/-/reload`, which needs no confirmation.

  The storage path and other flags are in `statefulset.yaml`. A change there replaces the Pod.
