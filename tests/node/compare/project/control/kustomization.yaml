# The project of `kubesup init` without kubesup. The trial adds nginx.conf.
resources: [app.yaml]
configMapGenerator:
  - {name: app, files: [nginx.conf]}
