# The group's Lease, initially without a holder. If your deployment tool skips it, kubesup creates it.
# To see the leader, run `kubectl get lease kubesup.redis.default`.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: kubesup.redis.default
