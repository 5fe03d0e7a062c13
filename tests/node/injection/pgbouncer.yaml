podLabels:
  kubesup.dev/inject: pgbouncer
podAnnotations:
  kubesup.dev/entrypoint: /usr/sbin/pgbouncer
  kubesup.dev/reconfigure: signal:HUP
  kubesup.dev/health-check: exec:psql -h 127.0.0.1 -p 8080 -U app -c "SHOW VERSION" pgbouncer
