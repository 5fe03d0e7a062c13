apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  nginx.conf: |
    error_log stderr;
    pid /tmp/nginx.pid;
    events {}
    http {
      server {
        listen 8080;
        {{- range $name, $_ := .Values.secretFiles }}
        include {{ $.Values.secretDirectory }}/{{ $name }};
        {{- end }}
        return {{ .Values.status }} "{{ .Values.greeting }}\n";
      }
      access_log off;
      # The default directories are read-only.
      client_body_temp_path /tmp/client_body;
      fastcgi_temp_path /tmp/fastcgi;
      proxy_temp_path /tmp/proxy;
      scgi_temp_path /tmp/scgi;
      uwsgi_temp_path /tmp/uwsgi;
    }
