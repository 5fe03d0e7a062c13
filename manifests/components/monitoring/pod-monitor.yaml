# If HAB_SUP_GATEWAY_AUTH_TOKEN is set, add this field to the endpoint:
#   authorization: {credentials: {name: <Secret>, key: <key of the token>}}
# If kubesup runs with --key and --certs, add `scheme: https` and `tlsConfig`.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: kubesup
spec:
  selector:
    matchLabels: {kubesup.dev/supervised: "true"}
  podMetricsEndpoints:
    - port: supervisor
      path: /metrics
