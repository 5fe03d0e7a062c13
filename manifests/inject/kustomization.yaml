# Runs an unmodified image under kubesup. An init container copies the kubesup binary into an emptyDir. This component
# replaces the `command` of the container named `main`, so put the program's full command line in `args`, for example
# args: [nginx, -g, "daemon off;"].
#
# The container mounts the binary read-only, so that the program cannot replace it.
#
#   resources: [<base>, <your workload>]
#   components: [<this directory>]
#   images: [{name: kubesup, newName: <your kubesup image>, newTag: <version>}]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: StatefulSet}
    patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: any}
      spec:
        template:
          spec:
            enableServiceLinks: false
            initContainers:
              - name: kubesup-install
                image: kubesup:0.1.0
                args: [install, /kubesup]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
                volumeMounts:
                  - {name: kubesup-binary, mountPath: /kubesup}
            containers:
              - name: main
                command: [/kubesup/kubesup, run, "--"]
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-binary, mountPath: /kubesup/kubesup, subPath: kubesup, readOnly: true}
            volumes:
              - {name: kubesup, emptyDir: {}}
              - {name: kubesup-binary, emptyDir: {}}
  - target: {kind: Deployment}
    patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: any}
      spec:
        template:
          spec:
            enableServiceLinks: false
            initContainers:
              - name: kubesup-install
                image: kubesup:0.1.0
                args: [install, /kubesup]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
                volumeMounts:
                  - {name: kubesup-binary, mountPath: /kubesup}
            containers:
              - name: main
                command: [/kubesup/kubesup, run, "--"]
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-binary, mountPath: /kubesup/kubesup, subPath: kubesup, readOnly: true}
            volumes:
              - {name: kubesup, emptyDir: {}}
              - {name: kubesup-binary, emptyDir: {}}
  - target: {kind: DaemonSet}
    patch: |-
      apiVersion: apps/v1
      kind: DaemonSet
      metadata: {name: any}
      spec:
        template:
          spec:
            enableServiceLinks: false
            initContainers:
              - name: kubesup-install
                image: kubesup:0.1.0
                args: [install, /kubesup]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
                volumeMounts:
                  - {name: kubesup-binary, mountPath: /kubesup}
            containers:
              - name: main
                command: [/kubesup/kubesup, run, "--"]
                volumeMounts:
                  - {name: kubesup, mountPath: /kubesup}
                  - {name: kubesup-binary, mountPath: /kubesup/kubesup, subPath: kubesup, readOnly: true}
            volumes:
              - {name: kubesup, emptyDir: {}}
              - {name: kubesup-binary, emptyDir: {}}
