podLabels:
  kubesup.dev/inject: "true"
podAnnotations:
  kubesup.dev/entrypoint: /usr/sbin/apache2
  kubesup.dev/reconfigure: signal:USR1
  kubesup.dev/check: apache2 -t -f /etc/httpd/httpd.conf
  kubesup.dev/health-check: tcp://:8080
