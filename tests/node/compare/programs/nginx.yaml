program: nginx
container:
  args: [-g, daemon off;, -c, "{{ .Values.paths.config }}/nginx.conf"]
  readinessProbe: {httpGet: {path: /ready, port: main}, periodSeconds: 2, timeoutSeconds: 5}
# Additional lines for the http block. The lines in `config` are a template in the server block.
httpConfig: ""
files:
  nginx.conf: |
    error_log stderr;
    pid /tmp/nginx.pid;
    events {}
    http {
      access_log off;
      {{- range list "client_body" "fastcgi" "proxy" "scgi" "uwsgi" }}
      {{ . }}_temp_path /tmp/{{ . }};
      {{- end }}
      {{ .Values.httpConfig }}
      server {
        listen 8080;
        set $edit {{ .Values.edit }};
        {{ tpl .Values.config . }}
        location / { return 200 edit-$edit; }
        location = /ready {
          if (-f /tmp/unready) { return 503; }
          return 200;
        }
      }
    }
