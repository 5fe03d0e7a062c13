# Run `kubectl edit configmap haproxy-config` to change these values. kubesup reloads HAProxy without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: haproxy-config
data:
  config.yaml: |
    rules: |
      http-request set-header X-Forwarded-Proto https if { ssl_fc }
