# The public site.
resources:
  - deployment.yaml
  - service.yaml # Port 443 needs the Secret web-tls.

configMapGenerator:
  - name: web-conf
    files:
      - conf.d/default.conf
      - conf.d/gzip.conf
      - conf.d/headers.conf
      - conf.d/status.conf
      - conf.d/tls.conf
