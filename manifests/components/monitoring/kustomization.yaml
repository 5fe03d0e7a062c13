# Adds a PodMonitor and alert rules for the Prometheus Operator, and a Grafana dashboard. docs/how-to/alerts.md
# describes each alert.
#
#   resources: [<base>]
#   components: [<this directory>]
#
# The PodMonitor selects Pods with the kubesup.dev/supervised label, and scrapes the port named `supervisor` (9631). Add
# the labels that your Prometheus uses to select monitors and rules. The dashboard is a ConfigMap with the label that
# the Grafana sidecar watches. You can also import dashboard.json manually.
#
# Install this component once in each namespace. If two monitors select a Pod, duplicate series inflate sums. If each
# service group has its own monitor, restrict the selector to that group:
#
#   labels:
#     - pairs: {app.kubernetes.io/name: <your application>}
#       fields: [{kind: PodMonitor, path: spec/selector/matchLabels, create: true}]
#
# With the network-policy component, allow traffic from the namespace of Prometheus:
#
#   patches:
#     - target: {kind: NetworkPolicy, name: kubesup}
#       patch: |-
#         - op: add
#           path: /spec/ingress/0/from/-
#           value: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: <namespace>}}}
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - pod-monitor.yaml
  - rules.yaml
configMapGenerator:
  - name: kubesup-dashboard
    files: [kubesup.json=dashboard.json]
    options:
      disableNameSuffixHash: true
      labels: {grafana_dashboard: "1"}
