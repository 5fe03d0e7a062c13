# Enables leader election for Pods with kubesup.dev/topology: leader. Creates the group's Lease, and allows the Pods to
# watch, create and update only that Lease. An admission policy prevents a Pod from making another Pod the holder. You
# need cluster administrator permissions to install the policy, which is cluster-scoped.
#
#   resources: [<base>]
#   components: [<this directory>]
#
# The Lease must be named kubesup.<peer Service>.<group>. If your overlay has a namePrefix, set the name with
# `replacements`, as in tests/packaging/overlay.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - lease.yaml
  - role.yaml
  - policy.yaml
