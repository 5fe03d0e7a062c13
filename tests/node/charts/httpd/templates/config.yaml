apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  httpd.conf: |
    {{- range list "mpm_event" "authz_core" "alias" "ssl" }}
    LoadModule {{ . }}_module /usr/lib/apache2/modules/mod_{{ . }}.so
    {{- end }}
    ServerName app
    ServerRoot /tmp
    DefaultRuntimeDir /tmp
    PidFile /tmp/httpd.pid
    ErrorLog /proc/self/fd/2
    Listen {{ .Values.port }}
    Listen 8443
    Include /etc/httpd/sites/*.conf
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-sites
data:
  main.conf: |
    Redirect 200 /
    ErrorDocument 200 "This is edit-{{ .Values.edit }}"
    <VirtualHost *:8443>
      SSLEngine on
      SSLCertificateFile /etc/tls/tls.crt
      SSLCertificateKeyFile /etc/tls/tls.key
    </VirtualHost>
    {{ .Values.extraConfig }}
