# The Pods coordinate rollouts through this ConfigMap. Leave it empty. To see the progress of a rollout, run
# `kubesup rollout status --service haproxy-peers`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubesup.haproxy-peers.default.rollout
