global:
  scrape_interval: 15s
  external_labels:
    cluster: eu-1
    replica: a
rule_files: ["/hab/svc/prometheus/config/rules/*.yml"]
scrape_configs:
  - job_name: db
    static_configs:
      - targets:
          - 10.0.1.7:9187
  - job_name: node
    static_configs:
      - targets:
          - 10.0.1.1:9100
          - 10.0.1.2:9100
