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
  selector: {app: httpd}
  ports: [{name: main, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: 3
  selector:
    matchLabels: {app: httpd}
  template:
    metadata:
      labels:
        app: httpd
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
      terminationGracePeriodSeconds: 10
      containers:
        - name: httpd
          image: httpd:node
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          ports: [{name: main, containerPort: 8080}]
          readinessProbe: {tcpSocket: {port: main}, periodSeconds: 2}
          livenessProbe: {tcpSocket: {port: main}, periodSeconds: 5, failureThreshold: 5}
          args: [-DFOREGROUND, -f, /etc/httpd/httpd.conf]
          volumeMounts:
            - {name: config, mountPath: /etc/httpd}
            - {name: sites, mountPath: /etc/httpd/sites}
            - {name: tls, mountPath: /etc/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          configMap:
            name: {{ .Release.Name }}
        - name: sites
          configMap:
            name: {{ .Release.Name }}-sites
        - {name: tls, secret: {secretName: tls}}
        - {name: tmp, emptyDir: {}}
