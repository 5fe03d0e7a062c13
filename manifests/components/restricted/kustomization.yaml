# Applies the "restricted" Pod Security Standard and a read-only root filesystem to the first container. The
# init-container component already complies. kubesup works with these restrictions.
#
#   components: [<init-container>, <this directory>]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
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
            securityContext:
              runAsNonRoot: true
              runAsUser: 65534
              runAsGroup: 65534
              fsGroup: 65534
              seccompProfile: {type: RuntimeDefault}
            containers:
              - name: kubesup-target
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
  - target: {kind: Deployment}
    patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: any}
      spec:
        template:
          spec:
            enableServiceLinks: false
            securityContext:
              runAsNonRoot: true
              runAsUser: 65534
              runAsGroup: 65534
              fsGroup: 65534
              seccompProfile: {type: RuntimeDefault}
            containers:
              - name: kubesup-target
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
  - target: {kind: DaemonSet}
    patch: |-
      apiVersion: apps/v1
      kind: DaemonSet
      metadata: {name: any}
      spec:
        template:
          spec:
            enableServiceLinks: false
            securityContext:
              runAsNonRoot: true
              runAsUser: 65534
              runAsGroup: 65534
              fsGroup: 65534
              seccompProfile: {type: RuntimeDefault}
            containers:
              - name: kubesup-target
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: {drop: [ALL]}
  - target: {kind: StatefulSet|Deployment|DaemonSet}
    patch: |-
      - {op: move, from: /kubesup-container, path: /spec/template/spec/containers/0/name}
