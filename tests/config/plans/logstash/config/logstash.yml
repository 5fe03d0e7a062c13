{{#with cfg.elasticsearch~}}
xpack.monitoring.elasticsearch.hosts: [{{#each hosts}}"{{this}}"{{#unless @last}}, {{/unless}}{{/each}}]
{{~/with}}

node.name: {{sys.hostname}}
