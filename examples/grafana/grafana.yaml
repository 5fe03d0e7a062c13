# Runs Grafana with the dashboards from every ConfigMap in the namespace that has the label grafana_dashboard=1.
# See docs/how-to/provide-files.md#collect-files-from-labeled-configmaps.
apiVersion: v1
kind: ConfigMap
metadata:
  name: grafana-provisioning
data:
  # kubesup renders this file into config/provisioning/dashboards/, where Grafana reads its dashboard providers.
  kubesup.yaml: |
    apiVersion: 1
    providers:
      - name: kubesup
        type: file
        updateIntervalSeconds: 5
        options:
          path: {{pkg.svc_files_path}}
          foldersFromFilesStructure: true
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: grafana
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: grafana}
  template:
    metadata:
      labels: {app.kubernetes.io/name: grafana}
      annotations:
        kubesup.dev/files: label:grafana_dashboard=1
        # Grafana polls the directory for changed dashboards. After you edit the provider, run `kubesup restart`.
        # Nothing confirms that Grafana has loaded a dashboard, so kubesup reports each change as signaled.
        kubesup.dev/reconfigure: none
        kubesup.dev/templates: grafana-provisioning=provisioning/dashboards
    spec:
      serviceAccountName: grafana
      # The user ID of the Grafana image.
      securityContext: {runAsNonRoot: true, runAsUser: 472, runAsGroup: 472, fsGroup: 472}
      initContainers:
        - name: kubesup
          # `make image` writes this image to target/image/kubesup.tar. Load it into your cluster, or push it to a
          # registry and update the name.
          image: kubesup:0.1.0
          args: [install, /kubesup]
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      containers:
        - name: grafana
          image: grafana/grafana
          command: [/kubesup/kubesup, run, --]
          # The original entrypoint of the image.
          args: [/run.sh]
          env:
            - {name: GF_PATHS_PROVISIONING, value: /kubesup/svc/grafana/config/provisioning}
          ports:
            - {name: http, containerPort: 3000}
            - {name: supervisor, containerPort: 9631}
          readinessProbe: {httpGet: {path: /readyz, port: supervisor}}
          livenessProbe: {httpGet: {path: /livez, port: supervisor}}
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      volumes: [{name: kubesup, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata:
  name: grafana
spec:
  selector: {app.kubernetes.io/name: grafana}
  ports: [{name: http, port: 3000}]
