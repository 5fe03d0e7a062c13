global:
  scrape_interval: {{cfg.scrape_interval}}
  external_labels:
{{indent 4 (toYaml cfg.external_labels)~}}
rule_files: ["{{pkg.svc_config_path}}/rules/*.yml"]
scrape_configs:
{{#each bind as |group name|}}
  - job_name: {{name}}
    static_configs:
      - targets:
{{#each group.members as |m|}}
          - {{m.sys.ip}}:{{m.cfg.metrics-port}}
{{/each}}
{{else}}
  []
{{/each}}
