# The kustomize base for kubesup: a ServiceAccount, a Role, a ConfigMap, a headless Service for peer discovery and a
# PodDisruptionBudget. See tests/packaging/overlay for a complete overlay.
#
#   resources: [<this directory>, stateful-set.yaml]
#   components: [<manifests/components/rollout>, <any other directory in manifests/components>]
#   namePrefix: shop-
#   labels: [{pairs: {app.kubernetes.io/name: shop}, includeSelectors: true}]
#
# The rollout component provides the canary. Without it, all replicas apply a ConfigMap edit together.
#
# You provide the workload:
# - Set serviceAccountName: kubesup and serviceName: peers. kustomize adds the name prefix to both.
# - Use `replacements` to set the kubesup.dev/config annotation, because kustomize does not prefix names in annotations.
# - Label the Pods kubesup.dev/supervised: "true", and set enableServiceLinks: false.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rbac.yaml
  - config-map.yaml
  - service.yaml
  - pod-disruption-budget.yaml
