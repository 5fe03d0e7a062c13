apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: {{ .Values.replicaCount }}
  selector:
    matchLabels:
      app: {{ .Release.Name }}
  template:
    metadata:
      labels:
        app: {{ .Release.Name }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ ternary .Release.Name "default" .Values.serviceAccount.create }}
      shareProcessNamespace: {{ .Values.reloader.enabled }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 101
        runAsGroup: 101
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.extraInitContainers }}
      initContainers: {{ toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: nginx
          image: {{ .Values.image }}
          command: {{ toJson .Values.command }}
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe: {{ toJson .Values.readinessProbe }}
          livenessProbe: {{ toJson .Values.livenessProbe }}
          lifecycle:
            # Keep serving until the Pod has left the Service.
            preStop:
              sleep: {seconds: 5}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: &mounts
            - {name: config, mountPath: /etc/nginx}
            - {name: secret, mountPath: /etc/secret}
            - {name: tmp, mountPath: /tmp}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- if .Values.reloader.enabled }}
        - name: reloader
          image: {{ .Values.image }}
          command:
            - sh
            - -c
            - |
              trap exit QUIT TERM
              while sleep 2; do
                latest=$(readlink /etc/nginx/..data /etc/secret/..data)
                [ "$latest" = "${loaded:-$latest}" ] || nginx -s reload
                loaded=$latest
              done
          securityContext: *restricted
          volumeMounts: *mounts
        {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ .Release.Name }}
        - name: secret
          secret:
            secretName: {{ .Release.Name }}
        - name: tmp
          emptyDir: {}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
