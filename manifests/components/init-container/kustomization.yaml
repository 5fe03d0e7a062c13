# Runs an unmodified image under kubesup. An init container copies the kubesup binary into an emptyDir. This component
# puts kubesup before the `command` of each workload's first container. If the container has no `command`, `args` must
# contain the program's full command line, for example args: [nginx, -g, "daemon off;"]. To select another container by
# name, first list a component that patches it, because kustomize moves a patched container to the first position.
#
# The container mounts the binary read-only, so that the program cannot replace it. kubesup's files can contain Secrets,
# so they are in memory, and the program's data/ and var/ are on the volume kubesup-disk. The component tells Cluster
# Autoscaler that its two disk volumes are safe to evict. To list more volumes, set that annotation in a later patch.
#
#   resources: [<base>, <your workload>]
#   components: [<this directory>]
#   images: [{name: kubesup, newName: <your kubesup image>, newTag: <version>}]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components: [command]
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
          metadata:
            annotations:
              cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: kubesup-binary,kubesup-disk
          spec:
            enableServiceLinks: false
            initContainers:
              - name: kubesup-install
                image: kubesup:0.2.0
                args: [install, /kubesup]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
                volumeMounts:
                  - {name: kubesup-binary, mountPath: /kubesup}
            containers:
              - name: kubesup-target
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-binary, mountPath: /kubesup/kubesup, subPath: kubesup, readOnly: true}
                  - {name: kubesup-disk, mountPath: /kubesup/disk}
            volumes:
              - {name: kubesup, emptyDir: {medium: Memory}}
              - {name: kubesup-disk, emptyDir: {}}
              - {name: kubesup-binary, emptyDir: {}}
  - target: {kind: Deployment}
    patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: any}
      spec:
        template:
          metadata:
            annotations:
              cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: kubesup-binary,kubesup-disk
          spec:
            enableServiceLinks: false
            initContainers:
              - name: kubesup-install
                image: kubesup:0.2.0
                args: [install, /kubesup]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
                volumeMounts:
                  - {name: kubesup-binary, mountPath: /kubesup}
            containers:
              - name: kubesup-target
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-binary, mountPath: /kubesup/kubesup, subPath: kubesup, readOnly: true}
                  - {name: kubesup-disk, mountPath: /kubesup/disk}
            volumes:
              - {name: kubesup, emptyDir: {medium: Memory}}
              - {name: kubesup-disk, emptyDir: {}}
              - {name: kubesup-binary, emptyDir: {}}
  - target: {kind: DaemonSet}
    patch: |-
      apiVersion: apps/v1
      kind: DaemonSet
      metadata: {name: any}
      spec:
        template:
          metadata:
            annotations:
              cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: kubesup-binary,kubesup-disk
          spec:
            enableServiceLinks: false
            initContainers:
              - name: kubesup-install
                image: kubesup:0.2.0
                args: [install, /kubesup]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
                volumeMounts:
                  - {name: kubesup-binary, mountPath: /kubesup}
            containers:
              - name: kubesup-target
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-binary, mountPath: /kubesup/kubesup, subPath: kubesup, readOnly: true}
                  - {name: kubesup-disk, mountPath: /kubesup/disk}
            volumes:
              - {name: kubesup, emptyDir: {medium: Memory}}
              - {name: kubesup-disk, emptyDir: {}}
              - {name: kubesup-binary, emptyDir: {}}
  - target: {kind: StatefulSet|Deployment|DaemonSet}
    patch: |-
      - {op: move, from: /kubesup-container, path: /spec/template/spec/containers/0/name}
      - {op: remove, path: /spec/template/spec/containers/0/command/-1}
      - {op: add, path: /spec/template/spec/containers/0/command/0, value: "--"}
      - {op: add, path: /spec/template/spec/containers/0/command/0, value: run}
      - {op: add, path: /spec/template/spec/containers/0/command/0, value: /kubesup/kubesup}
  - target: {kind: ConfigMap, name: kubesup-placeholder}
    patch: |-
      {$patch: delete, apiVersion: v1, kind: ConfigMap, metadata: {name: kubesup-placeholder}}
