resources: [deployment.yaml, service.yaml]
configMapGenerator:
  - {name: proxy, files: [haproxy.cfg]}
