cluster.name: {{cfg.cluster.name}}
node.name: {{sys.hostname}}
network.host: {{sys.ip}}
http.port: {{cfg.http.port}}
path.data: {{pkg.svc_data_path}}
discovery.seed_hosts: [{{~#eachAlive svc.members as |m|~}} "{{m.sys.ip}}:{{@root.cfg.transport.port}}" {{~#unless @last}}, {{/unless~}} {{/eachAlive~}}]
cluster.initial_master_nodes: {{toJson (strConcat sys.hostname)}}
{{#each cfg.settings}}
{{@key}}:
{{indent 2 (toYaml this)~}}
{{/each}}
