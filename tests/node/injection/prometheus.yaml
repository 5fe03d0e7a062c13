podLabels:
  kubesup.dev/inject: prometheus
podAnnotations:
  kubesup.dev/entrypoint: /usr/bin/prometheus
  kubesup.dev/reconfigure: signal:HUP
  kubesup.dev/check: promtool check config /etc/config/prometheus.yml
  kubesup.dev/health-check: http://:8080/-/ready
