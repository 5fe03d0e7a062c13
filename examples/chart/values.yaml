image: nginx:1.28
replicaCount: 3
command: [nginx, -g, daemon off;]
readinessProbe:
  httpGet: {path: /, port: http}
  periodSeconds: 2
livenessProbe:
  httpGet: {path: /, port: http}

serviceAccount:
  create: true
# A sidecar that reloads nginx after the kubelet has updated its files.
reloader:
  enabled: true

podAnnotations: {}
extraInitContainers: []
extraVolumes: []
extraVolumeMounts: []

# The body of each response.
greeting: Hello
# The status of each response. nginx rejects a word such as "oops". It accepts 500, but is then unhealthy.
status: 200
# The keys of the chart's Secret. Each contains directives, which nginx.conf includes from secretDirectory.
secretFiles: {}
secretDirectory: /etc/secret
