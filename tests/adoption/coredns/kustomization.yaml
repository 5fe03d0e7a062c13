resources: [dns.yaml]
