apiVersion: 1
datasources:
  - name: Prometheus
    type: prometheus
    url: http://10.0.1.3:9090
    isDefault: true
