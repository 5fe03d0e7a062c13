# A node drain evicts one working Pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{yaml_name}}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: {{yaml_name}}
      app.kubernetes.io/instance: {{yaml_name}}
