apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  prometheus.yml: |
    rule_files: [/etc/config/rules/alerts.yml]
  web.yml: {{ toJson .Values.web | quote }}
  alerts: |
    groups:
      - name: edit-{{ .Values.edit }}
        rules:
          - alert: Down
            expr: up == 0 {{ .Values.extraConfig }}
            annotations:
              summary: {{ quote .Values.summary }}
  unused: The volume does not select this key.
