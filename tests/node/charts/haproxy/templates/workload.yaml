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
  selector: {app: haproxy}
  ports: [{name: main, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: 3
  selector:
    matchLabels: {app: haproxy}
  template:
    metadata:
      labels:
        app: haproxy
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: haproxy
          image: haproxy:node
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          ports: [{name: main, containerPort: 8080}]
          readinessProbe: {tcpSocket: {port: main}, periodSeconds: 2}
          livenessProbe: {tcpSocket: {port: main}}
          args: [-W, -db, -f, /usr/local/etc/haproxy/haproxy.cfg]
          lifecycle: {preStop: {sleep: {seconds: 10}}}
          volumeMounts:
            - {name: config, mountPath: /usr/local/etc/haproxy}
            - {name: tls, mountPath: /usr/local/etc/haproxy/tls}
      volumes:
        - name: config
          configMap:
            name: {{ .Release.Name }}
        - name: tls
          secret:
            secretName: tls
            items: [{key: tls.crt, path: site.pem}, {key: tls.key, path: site.pem.key}]
