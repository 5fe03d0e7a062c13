# The group's Lease, initially without a holder. kubesup does not need permission to create Leases.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: kubesup.peers.default
  labels: {app.kubernetes.io/managed-by: kubesup}
