# Does the fixed part of manifests/install/inject-policy.yaml, for clusters before Kubernetes 1.36. An init container
# replaces the image volume. Your own component does the part that depends on the workload. See
# docs/how-to/patch-an-older-cluster.md.
#
# Applies to the first container of each workload that has the label kubesup.dev/patch: "true". The container must have
# a `command`.
#
#   resources: [<your workload>]
#   components: [<your component>, <this directory>]
#   images: [{name: kubesup, newName: <your kubesup image>, newTag: <version>}]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  # A strategic merge patch selects a container by name, so rename the first container temporarily.
  - target: {group: apps, labelSelector: kubesup.dev/patch=true}
    patch: |-
      - {op: copy, from: /spec/template/spec/containers/0/name, path: /kubesup-container}
      - {op: replace, path: /spec/template/spec/containers/0/name, value: kubesup-target}
  - target: {group: apps, labelSelector: kubesup.dev/patch=true}
    patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: any}
      spec:
        template:
          spec:
            initContainers:
              - name: kubesup-install
                image: kubesup:0.1.0
                args: [install, /kubesup-image/bin]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  runAsNonRoot: true
                  runAsUser: 65534
                  capabilities: {drop: [ALL]}
                  seccompProfile: {type: RuntimeDefault}
                volumeMounts:
                  - {name: kubesup-image, mountPath: /kubesup-image/bin}
            containers:
              - name: kubesup-target
                env:
                  - {name: KUBESUP_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-image, mountPath: /kubesup-image/bin, readOnly: true}
                  - {name: kubesup-pod, mountPath: /kubesup-inject/pod, readOnly: true}
            volumes:
              - {name: kubesup, emptyDir: {medium: Memory}}
              - {name: kubesup-image, emptyDir: {medium: Memory}}
              - name: kubesup-pod
                downwardAPI:
                  items:
                    - {path: name, fieldRef: {fieldPath: metadata.name}}
                    - {path: namespace, fieldRef: {fieldPath: metadata.namespace}}
                    - {path: uid, fieldRef: {fieldPath: metadata.uid}}
                    - {path: labels, fieldRef: {fieldPath: metadata.labels}}
                    - {path: annotations, fieldRef: {fieldPath: metadata.annotations}}
  - target: {group: apps, labelSelector: kubesup.dev/patch=true}
    patch: |-
      - {op: move, from: /kubesup-container, path: /spec/template/spec/containers/0/name}
      - {op: add, path: /spec/template/spec/containers/0/command/0, value: /kubesup-image/bin/kubesup}
      - {op: add, path: /spec/template/spec/containers/0/command/1, value: run}
      - {op: add, path: /spec/template/spec/containers/0/command/2, value: --injected=/kubesup-inject}
      - {op: add, path: /spec/template/spec/containers/0/command/3, value: --root=/kubesup}
      - {op: add, path: /spec/template/spec/containers/0/command/4, value: "--"}
