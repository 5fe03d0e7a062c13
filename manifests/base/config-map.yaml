# The live configuration, initially empty. Values here override the package's default.toml. Write them as documents
# (app.toml: ...) or as dotted keys (server.port: "8080").
apiVersion: v1
kind: ConfigMap
metadata:
  name: config
