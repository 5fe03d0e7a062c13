# The Pods coordinate rollouts through this ConfigMap. Leave it empty. To see the progress of a rollout, run
# `kubesup rollout status --service etcd`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubesup.etcd.default.rollout
