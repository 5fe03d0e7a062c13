global:
  scrape_interval: 15s
  external_labels:
    cluster: eu-1
    replica: a
rule_files: ["/hab/svc/prometheus/config/rules/*.yml"]
scrape_configs:
  []
