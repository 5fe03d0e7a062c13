apiVersion: v1
metadata:
  name: app
{{- if .Values.filesInSecret }}
kind: Secret
stringData:
{{- else }}
kind: ConfigMap
data:
{{- end }}
  {{- range $name, $content := .Values.files }}
  {{ $name }}: {{ tpl $content $ | quote }}
  {{- end }}
