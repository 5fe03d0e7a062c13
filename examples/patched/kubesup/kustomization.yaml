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
              kubesup.dev/rollout: canary
              # Optional. These four lines reload the program in place, instead of replacing the Pods.
              kubesup.dev/check: haproxy -c -f /usr/local/etc/haproxy/haproxy.cfg
              kubesup.dev/reconfigure: signal:USR2
              kubesup.dev/reconfigure-confirm: workers
              checksum/config: null
          spec:
            containers:
              - name: haproxy
                # Only if the chart sets no command.
                command: [haproxy, -W, -db]
                env:
                  # The container as the chart defines it.
                  - name: KUBESUP_INJECTION
                    value: |
                      name: haproxy
                      workload: lb
                      mounts:
                        - {mountPath: /usr/local/etc/haproxy, configMap: {name: lb}}
                # Two mounts and one volume for each entry in `mounts`, numbered from 0.
                volumeMounts:
                  - {name: kubesup, subPath: mount-0, mountPath: /usr/local/etc/haproxy, readOnly: true}
                  - {name: kubesup-source-0, mountPath: /kubesup-inject/source-0, readOnly: true}
            volumes:
              - {name: kubesup-source-0, configMap: {name: lb}}
