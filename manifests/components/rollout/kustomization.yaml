# Rolls out ConfigMap edits with a canary and automatic rollback. Sets kubesup.dev/rollout: canary on the Pods of your
# workload, creates the group's state ConfigMap, and allows the Pods to watch the workload and to watch and patch only
# that ConfigMap. An admission policy limits the fields that they can patch. You need cluster administrator permissions
# to install the policy, which is cluster-scoped.
#
#   resources: [<base>, <your workload>]
#   components: [<this directory>]
#
# A DaemonSet, and any other workload that can have more than 200 Pods, also needs the large-group component.
#
# If the container starts as root, only root must be able to read the token. `kubesup check` prints the volume for that.
#
# The overlay must contain exactly one Deployment, StatefulSet or DaemonSet. Put other workloads in another overlay.
# A Deployment or DaemonSet must name its peer Service in the kubesup.dev/service annotation.
# The ConfigMap must be named kubesup.<peer Service>.<group>.rollout. If your overlay has a namePrefix, set the name
# with `replacements`, as in tests/packaging/overlay.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - state.yaml
  - role.yaml
  - policy.yaml
configurations:
  - name-references.conf
replacements:
  - source: {group: apps, fieldPath: metadata.name}
    targets:
      - select: {kind: Role, name: kubesup-rollout}
        fieldPaths: [rules.1.resourceNames.0]
patches:
  - target: {kind: StatefulSet|Deployment|DaemonSet}
    patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: any}
      spec:
        template:
          metadata:
            annotations:
              kubesup.dev/rollout: canary
