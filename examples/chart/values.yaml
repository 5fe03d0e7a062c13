image: nginx:1.28
replicaCount: 3
podLabels: {}
podAnnotations: {}

# Imitates a chart that reloads in place, with its reload sidecar disabled. An edit then replaces no Pod.
reloadInPlace: false

# A hook Job that fails the release if kubesup rolls its edit back.
gate:
  enabled: false
  image: kubesup:0.1.0

# The body of each response.
greeting: Hello
# The status of each response. nginx rejects a word such as "oops". It accepts 500, but the readiness probe then fails.
status: 200
