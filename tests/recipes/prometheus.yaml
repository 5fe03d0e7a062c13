image:
  Entrypoint: [/bin/prometheus]
  Cmd: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus]
  User: nobody
  WorkingDir: /prometheus
  Volumes: {/prometheus: {}}
  ExposedPorts: {9090/tcp: {}}
replace:
  /bin/prometheus: prometheus, --web.listen-address=127.0.0.1:$PORT
  =/prometheus: =$DATA
  ":9090/": :$PORT/
files:
  prometheus.yml: |
    global:
      external_labels:
        cluster: cluster-1 # for alerts
      evaluation_interval: 1s
      scrape_interval: 1m
    rule_files: [rules.yml]
    scrape_configs:
      - job_name: version-1
    $INSERT
  rules.yml: |
    groups:
      - name: test
        rules:
          - {alert: Always, expr: vector(1), annotations: {summary: "rule-1 {{ $externalLabels.cluster }}"}}
probe:
  send: "GET /api/v1/status/config HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: '"yaml":".*"\}\}'
edits:
  - {name: job, replace: {version-1: version-2}, expect: reload, shows: version-2}
  - {name: global setting, replace: {"interval: 1m": "interval: 2m"}, expect: reload, shows: "scrape_interval: 2m"}
  - name: comments and indentation
    replace: {"cluster: cluster-1 # for alerts": "  cluster: cluster-1 # other\n# rule_query_offset: 1m"}
    expect: reload
  - name: rule
    replace: {rule-1: rule-2}
    expect: reload
    probe: &alert
      send: "GET /api/v1/alerts HTTP/1.0\r\n\r\n"
      match: rule-\d cluster-\d
    shows: rule-2
  - name: external label
    replace: {cluster-1: cluster-2}
    expect: restart
    message: external_labels
    probe: *alert
    shows: cluster-2
  - name: query log in a missing directory
    replace: {"global:": "global:\n  query_log_file: $DATA/missing/log"}
    expect: refused
    message: no such file or directory
  - {name: typo, insert: "typo: 1", expect: rejected, message: field typo not found}
  - name: typo in a rule
    replace: {vector(1): typo(1)}
    expect: rejected
    message: unknown function
    without-check: error loading rules
clients:
  request: {send: "GET /-/ready HTTP/1.1\r\nHost: localhost\r\n\r\n", match: 'is Ready\.\n'}
lines:
  restart:
    - "rule_query_offset: 1m"
    - "metric_name_validation_scheme: legacy"
    - "storage: {tsdb: {chunk_encoding: {floats: xor}}}"
    - "global:\n  external_labels: {replica: a}"
  reload:
    - "  - {job_name: other, static_configs: [{targets: [other:80], labels: {cluster: a}}]}"
    - "remote_write:\n  - url: http://other/"
    - "alerting: {alertmanagers: []}"
    - "storage:\n  tsdb:\n    out_of_order_time_window: 1m"
