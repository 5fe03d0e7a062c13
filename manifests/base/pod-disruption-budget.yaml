# A node drain evicts at most one member of the service group at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kubesup
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {kubesup.dev/supervised: "true"}
