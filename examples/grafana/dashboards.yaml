# An example dashboard, as a team would deploy it with an application.
apiVersion: v1
kind: ConfigMap
metadata:
  name: orders-dashboard
  labels: {grafana_dashboard: "1"}
  annotations: {kubesup.dev/folder: shop}
data:
  orders.json: |
    {"uid": "orders", "title": "Orders", "schemaVersion": 39, "panels": []}
