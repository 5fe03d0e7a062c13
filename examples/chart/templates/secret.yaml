apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
data:
  {{- range $name, $content := .Values.secretFiles }}
  {{ $name }}: {{ b64enc $content }}
  {{- end }}
