# The part of the injection that depends on the workload. Copy and edit this file.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: lb
        labels: {kubesup.dev/patch: "true"}
      spec:
        template:
          metadata:
            annotations:
              kubesup.dev/reconfigure: signal:USR2
              kubesup.dev/check: haproxy -c -f /usr/local/etc/haproxy/haproxy.cfg
              kubesup.dev/stop-signal: USR1
              kubesup.dev/shutdown-timeout: 10s
              kubesup.dev/rollout: canary
              checksum/config: null
              # The container as the chart defines it, with port numbers instead of names.
              inject.kubesup.dev/container: |
                name: haproxy
                workload: lb
                mounts:
                  - {mountPath: /usr/local/etc/haproxy, configMap: {name: lb}}
                readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 2}
          spec:
            containers:
              - name: haproxy
                # Only if the chart sets no command.
                command: [haproxy, -W, -db]
                # Only with the canary.
                readinessProbe:
                  $patch: replace
                  httpGet: {path: /readyz, port: 9631}
                  periodSeconds: 1
                  timeoutSeconds: 3
                  failureThreshold: 2
                # Only with the canary. Three more periods of 10 seconds allow for a restart of the program.
                livenessProbe: {failureThreshold: 6}
                # Two mounts and one volume for each entry in `mounts`, numbered from 0.
                volumeMounts:
                  - {name: kubesup, subPath: mount-0, mountPath: /usr/local/etc/haproxy, readOnly: true}
                  - {name: kubesup-source-0, mountPath: /kubesup-inject/source-0, readOnly: true}
            volumes:
              - {name: kubesup-source-0, configMap: {name: lb}}
