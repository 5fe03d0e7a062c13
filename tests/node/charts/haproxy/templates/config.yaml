apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  haproxy.cfg: |
    global
      maxconn 100
      nbthread 1
    frontend main
      mode http
      timeout client 5m
      bind :{{ .Values.port }}
      bind :8443 ssl crt /usr/local/etc/haproxy/tls/site.pem
      http-request return content-type text/plain file /usr/local/etc/haproxy/page.txt
      {{ .Values.extraConfig }}
  page.txt: edit-{{ .Values.edit }}
binaryData:
  logo.bin: AP/+
