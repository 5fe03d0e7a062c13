podLabels:
  kubesup.dev/inject: haproxy
podAnnotations:
  kubesup.dev/entrypoint: /usr/sbin/haproxy
  kubesup.dev/reconfigure: signal:USR2
  kubesup.dev/check: haproxy -c -f /usr/local/etc/haproxy/haproxy.cfg
  kubesup.dev/stop-signal: USR1
  kubesup.dev/remove-annotations: checksum/config
