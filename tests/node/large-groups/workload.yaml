# One group for large-groups.sh, which replaces the variables.
apiVersion: v1
kind: Service
metadata:
  name: $name
spec:
  selector: {app.kubernetes.io/name: $name}
  ports: [{name: http, port: 8080}]
---
apiVersion: apps/v1
kind: $kind
metadata:
  name: $name
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: $name}
  template:
    metadata:
      labels: {app.kubernetes.io/name: $name, release: "$release"}
      annotations:
        kubesup.dev/service: $name
        kubesup.dev/files: $name
        kubesup.dev/rollout: canary
        kubesup.dev/stability-window: 6s
        kubesup.dev/drain-delay: 1s
        # The check misses a typo, and the health check finds it.
        kubesup.dev/check: grep -q . /kubesup/svc/$name/files/app.conf
        kubesup.dev/reconfigure: exec:sh -c 'cat /kubesup/svc/$name/files/app.conf >>/kubesup/loaded'
        kubesup.dev/health-check: exec:awk 'END { exit $1 != "version" }' /kubesup/loaded
        kubesup.dev/health-check-interval: 1s
    spec:
      serviceAccountName: $name
      securityContext: {runAsUser: 65534}
      # Every node gets a Pod, and keeps it after a power loss.
      tolerations: [{operator: Exists}]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: $name, release: "$release"}
      containers:
        - name: main
          image: orphans:node
          command: [/bin/kubesup, run, --]
          # The program serves every configuration that it has loaded, in order, at /loaded.
          args: [sh, -c, cat /kubesup/svc/$name/files/app.conf >>/kubesup/loaded && exec httpd -f -p 8080 -h /kubesup]
          readinessProbe:
            httpGet: {path: /readyz, port: 9631}
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      volumes: [{name: kubesup, emptyDir: {}}]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: $name
data:
  app.conf: |
    $config
