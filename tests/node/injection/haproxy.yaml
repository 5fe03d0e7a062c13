podLabels:
  kubesup.dev/inject: haproxy
podAnnotations:
  kubesup.dev/entrypoint: /usr/sbin/haproxy
  kubesup.dev/reconfigure: signal:USR2
  kubesup.dev/reconfigure-confirm: workers
  kubesup.dev/check: haproxy -c -f /usr/local/etc/haproxy/haproxy.cfg
  kubesup.dev/health-check: tcp://:8080
