apiVersion: 1
datasources:
{{#if bind.prometheus}}
  - name: Prometheus
    type: prometheus
    url: http://{{bind.prometheus.first.sys.ip}}:{{bind.prometheus.first.cfg.port}}
    isDefault: {{#unless cfg.other_default}}true{{else}}false{{/unless}}
{{/if}}
{{#each cfg.datasources}}
  - {{toJson this}}
{{/each}}
