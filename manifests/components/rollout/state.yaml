# The group's rollout state, initially empty. kubesup writes annotations and binaryData. Do not add those fields to
# this manifest, or each apply would reset the state.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubesup.peers.default.rollout
  labels: {app.kubernetes.io/managed-by: kubesup}
