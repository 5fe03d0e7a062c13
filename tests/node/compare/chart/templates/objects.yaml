apiVersion: v1
kind: ServiceAccount
metadata:
  name: app
---
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  selector: {app: app}
  ports: [{name: main, port: 8080}]
{{- with .Values.secret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: app-secret
data:
  {{- range . }}
  {{ .key }}: {{ b64enc .content | quote }}
  {{- end }}
{{- end }}
{{- with .Values.bundle }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: app-bundle
data:
  ca.txt: {{ quote . }}
{{- end }}
