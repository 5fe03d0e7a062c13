# Adds kubesup and the canary to a chart's output without the admission policy. See
# docs/how-to/patch-an-older-cluster.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - chart.yaml
components:
  - kubesup
  - ../../manifests/components/older-cluster-patch
images:
  - {name: kubesup, newName: kubesup, newTag: 0.1.0}
