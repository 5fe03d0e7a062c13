# See tests/packaging/overlay/values.yaml for a complete `helm install` command.
# The chart creates the objects of manifests/base and of the enabled components, and adds the release name to their
# names.

# Each switch enables the kustomize component of the same name.
components:
  # Try each ConfigMap edit on one Pod first, and roll back if it fails. Includes a cluster-scoped admission policy.
  rollout: true
  # Allow a canary rollout to more than 200 Pods. A DaemonSet and more than 200 replicas imply this, so set it only if
  # something else scales the workload, such as an autoscaler.
  largeGroup: false
  leader: false
  roleLabel: false
  events: false
  # Block all ingress except to workload.container.ports (from anywhere) and port 9631 (from the same namespace).
  networkPolicy: false
  # Copy kubesup into an emptyDir with an init container, for an image that does not include kubesup.
  initContainer: true
  # Apply the "restricted" Pod Security Standard and a read-only root filesystem.
  restricted: true

# Add a hook Job that fails the release if kubesup rolls its edit back. By default, an upgrade has the Job if the
# release has the canary and components.initContainer, and its updates need no manual step. An unconfirmed edit then
# only warns. `true` also waits for an installation, and fails for an unconfirmed edit. Set `false` with Argo CD.
gate: null

# The kubesup image for components.initContainer and the gate. See docs/how-to/install.md.
kubesup:
  image: kubesup:0.2.0

# The live configuration: the data of the ConfigMap <release>-config.
config: {}
# Maps from file name to content, stored in the ConfigMaps <release>-templates and <release>-hooks. kubesup renders
# templates into config/.
templates: {}
hooks: {}
# Names of the Secrets and Services that kubesup is allowed to watch. To use them, also set workload.annotations, for
# example kubesup.dev/secrets: NAME or kubesup.dev/bind: db:SERVICE.
secrets: []
binds: []

# Objects for the Prometheus Operator and the Grafana sidecar. docs/how-to/alerts.md describes each alert.
monitoring:
  # Create a PodMonitor for this release. Requires a port named `supervisor` in workload.container.ports.
  podMonitor: false
  # The namespace of Prometheus. With components.networkPolicy, this namespace can reach port 9631.
  namespace: ""
  # Create the alert rules. The rules cover all releases, so enable them in only one release.
  rules: false
  # Create the dashboard as a ConfigMap with the grafana_dashboard label. The dashboard also covers all releases.
  dashboard: false
  # Extra labels that your Prometheus uses to select monitors and rules, such as release: prometheus.
  labels: {}
  # Extra fields for the scrape endpoint, such as scheme: https, or authorization if HAB_SUP_GATEWAY_AUTH_TOKEN is set.
  endpoint: {}

workload:
  # StatefulSet, Deployment or DaemonSet.
  kind: StatefulSet
  # The workload is named <release>-<name>.
  name: main
  replicas: 1
  image: ""
  # With components.initContainer, the program's full command line. Otherwise, the arguments for the image's kubesup
  # entrypoint.
  args: []
  # Extra Pod annotations, such as kubesup.dev/topology: leader. They override the annotations that the chart adds.
  annotations: {}
  # Extra fields for the `main` container, the Pod spec and the workload spec. They override the chart's fields.
  container: {}
  pod: {}
  spec: {}
