:concurrency: {{cfg.concurrency}}
:queues:
{{#each cfg.queues as |queue|}}
  - {{toJson queue}}
{{/each}}
# printed as they are: {{cfg.queues}} {{cfg}} "{{cfg.nothing}}" {{cfg.zero}} "{{cfg.missing.deeper}}"
