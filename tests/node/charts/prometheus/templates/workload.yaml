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
  selector: {app: prometheus}
  ports: [{name: main, port: 8080}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: 3
  serviceName: {{ .Release.Name }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: prometheus}
  template:
    metadata:
      labels:
        app: prometheus
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: prometheus
          image: prometheus:node
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          ports: [{name: main, containerPort: 8080}]
          readinessProbe: {tcpSocket: {port: main}, periodSeconds: 2}
          livenessProbe: {tcpSocket: {port: main}}
          args:
            - --config.file=/etc/config/prometheus.yml
            - --web.config.file=/etc/config/web.yml
            - --web.listen-address=:8080
            - --web.enable-lifecycle
            - --storage.tsdb.path=/data
            - --log.level=warn
          volumeMounts: [{name: config, mountPath: /etc/config, readOnly: true}, {name: data, mountPath: /data}]
      volumes:
        - name: config
          configMap:
            name: {{ .Release.Name }}
            items:
              - {key: prometheus.yml, path: prometheus.yml}
              - {key: web.yml, path: web.yml}
              - {key: alerts, path: rules/alerts.yml, mode: 0444}
        - {name: data, emptyDir: {}}
