# The group's Lease, initially without a holder. If your deployment tool skips it, kubesup creates it.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: kubesup.peers.default
  labels: {app.kubernetes.io/managed-by: kubesup}
