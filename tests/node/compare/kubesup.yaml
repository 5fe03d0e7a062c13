# The values that add kubesup to the chart, as in docs/how-to/use-helm-and-gitops.md. `Trial.configure` adds the init
# container, the command, and the annotations that depend on the program or the scenario.
checksum: false
podAnnotations:
  kubesup.dev/name: app
  kubesup.dev/service: app
  kubesup.dev/rollout: canary
container:
  readinessProbe: {httpGet: {path: /readyz, port: 9631}, tcpSocket: null, failureThreshold: 1}
extraVolumes: [{name: kubesup, emptyDir: {medium: Memory}}]
extraVolumeMounts: [{name: kubesup, mountPath: /kubesup}]
paths: {config: &files /kubesup/svc/app/files, secret: *files, bundle: *files}
