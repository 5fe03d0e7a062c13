# An alternative to the init-container component that mounts the kubesup image as a read-only volume.
# Requires Kubernetes 1.35, or 1.31 with the ImageVolume feature gate, and a runtime that supports image volumes
# (containerd 2.1). To change the image, patch the volume's `reference` field. The kustomize `images` field does not
# update it.
#
#   resources: [<base>, <your workload>]
#   components: [<this directory>]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components: [../init-container/command]
patches:
  # A strategic merge patch selects a container by name, so rename the first container temporarily.
  - target: {kind: StatefulSet|Deployment|DaemonSet}
    patch: |-
      - {op: copy, from: /spec/template/spec/containers/0/name, path: /kubesup-container}
      - {op: replace, path: /spec/template/spec/containers/0/name, value: kubesup-target}
  - target: {kind: StatefulSet}
    patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: any}
      spec:
        template:
          spec:
            enableServiceLinks: false
            containers:
              - name: kubesup-target
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-image, mountPath: /kubesup-image, readOnly: true}
            volumes:
              - {name: kubesup, emptyDir: {}}
              - {name: kubesup-image, image: {reference: 'kubesup:0.1.0', pullPolicy: IfNotPresent}}
  - target: {kind: Deployment}
    patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: any}
      spec:
        template:
          spec:
            enableServiceLinks: false
            containers:
              - name: kubesup-target
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-image, mountPath: /kubesup-image, readOnly: true}
            volumes:
              - {name: kubesup, emptyDir: {}}
              - {name: kubesup-image, image: {reference: 'kubesup:0.1.0', pullPolicy: IfNotPresent}}
  - target: {kind: DaemonSet}
    patch: |-
      apiVersion: apps/v1
      kind: DaemonSet
      metadata: {name: any}
      spec:
        template:
          spec:
            enableServiceLinks: false
            containers:
              - name: kubesup-target
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-image, mountPath: /kubesup-image, readOnly: true}
            volumes:
              - {name: kubesup, emptyDir: {}}
              - {name: kubesup-image, image: {reference: 'kubesup:0.1.0', pullPolicy: IfNotPresent}}
  - target: {kind: StatefulSet|Deployment|DaemonSet}
    patch: |-
      - {op: move, from: /kubesup-container, path: /spec/template/spec/containers/0/name}
      - {op: remove, path: /spec/template/spec/containers/0/command/-1}
      - {op: add, path: /spec/template/spec/containers/0/command/0, value: "--"}
      - {op: add, path: /spec/template/spec/containers/0/command/0, value: run}
      - {op: add, path: /spec/template/spec/containers/0/command/0, value: /kubesup-image/bin/kubesup}
  - target: {kind: ConfigMap, name: kubesup-placeholder}
    patch: |-
      {$patch: delete, apiVersion: v1, kind: ConfigMap, metadata: {name: kubesup-placeholder}}
