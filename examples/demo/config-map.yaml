# The live configuration. In a cluster, run `kubectl edit configmap demo-config` to reconfigure all replicas. With
# `kubesup run -f examples/demo`, edit this file.
apiVersion: v1
kind: ConfigMap
metadata:
  name: demo-config
data:
  # A key can contain a whole document.
  app.toml: |
    greeting = "Hello from a ConfigMap"
  # A dotted key sets one value, with the type from default.toml. Changing the port restarts the program (see
  # hooks/run).
  server.port: "8080"
