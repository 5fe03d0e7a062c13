apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {app: pgbouncer}
  ports: [{name: main, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: 3
  selector:
    matchLabels: {app: pgbouncer}
  template:
    metadata:
      labels:
        app: pgbouncer
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      securityContext: {runAsNonRoot: true, runAsUser: 65534, fsGroup: 2000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: pgbouncer
          image: pgbouncer:node
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          ports: [{name: main, containerPort: 8080}]
          readinessProbe: {tcpSocket: {port: main}, periodSeconds: 2}
          livenessProbe: {tcpSocket: {port: main}}
          args: [/etc/pgbouncer/pgbouncer.ini]
          volumeMounts: [{name: config, mountPath: /etc/pgbouncer/}]
      volumes:
        - name: config
          configMap:
            name: {{ .Release.Name }}
            defaultMode: 0440
