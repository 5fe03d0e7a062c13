program: haproxy
container:
  args: [-W, -db, -f, "{{ .Values.paths.config }}/haproxy.cfg"]
  readinessProbe: {httpGet: {path: /, port: main}, periodSeconds: 2, timeoutSeconds: 5}
files:
  haproxy.cfg: |
    global
      maxconn 200
      nbthread 1
    frontend main
      mode http
      timeout client 1m
      bind :8080
      {{ .Values.config }}
      http-request return content-type text/plain string edit-{{ .Values.edit }}
