{{- $restricted := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- $image := printf "%s:node" .Values.program }}
apiVersion: apps/v1
kind: {{ .Values.kind }}
metadata:
  name: app
spec:
  {{- if ne .Values.kind "DaemonSet" }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  {{- if eq .Values.kind "StatefulSet" }}
  serviceName: app
  {{- end }}
  {{- with .Values.workload }}{{ toYaml . | nindent 2 }}{{ end }}
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels:
        app: app
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        {{- if .Values.checksum }}
        checksum/config: {{ include (print .Template.BasePath "/config.yaml") . | sha256sum }}
        {{- end }}
        {{- if .Values.secretChecksum }}
        checksum/secret: {{ toJson .Values.secret | sha256sum }}
        {{- end }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: app
      shareProcessNamespace: {{ .Values.reloadSidecar }}
      # The node has no DNS server.
      dnsPolicy: Default
      terminationGracePeriodSeconds: 15
      securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
      {{- with .Values.pod }}{{ toYaml . | nindent 6 }}{{ end }}
      initContainers:
        {{- range .Values.initContainers }}
        - {{ merge . (dict "securityContext" $restricted) | toJson }}
        {{- end }}
      containers:
        # The preStop hook keeps the program running until even a busy node has removed the Pod from the Service.
        {{- $defaults := dict "image" $image "lifecycle" (dict "preStop" (dict "sleep" (dict "seconds" 10))) }}
        - name: {{ .Values.program }}
          {{- tpl (mergeOverwrite $defaults .Values.container | toYaml) . | nindent 10 }}
          imagePullPolicy: Never
          ports: [{name: main, containerPort: 8080}]
          securityContext: {{ toJson $restricted }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/app}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
            {{- if .Values.secret }}
            - {name: secret, mountPath: /etc/secret}
            {{- end }}
            {{- if or .Values.bundle .Values.externalBundle }}
            - {name: bundle, mountPath: /etc/bundle}
            {{- end }}
        {{- if .Values.reloadSidecar }}
        - name: reloader
          image: {{ $image }}
          command:
            - sh
            - -c
            - |
              trap exit QUIT
              loaded=$(readlink /watch/*/..data)
              while sleep 1; do
                latest=$(readlink /watch/*/..data)
                [ "$latest" != "$loaded" ] && kill -HUP "$(cat /tmp/nginx.pid)" && loaded=$latest
              done
          securityContext: {{ toJson $restricted }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /watch/config}
            {{- if .Values.secret }}
            - {name: secret, mountPath: /watch/secret}
            {{- end }}
        {{- end }}
        {{- range .Values.sidecars }}
        - {{ merge . (dict "image" $image "securityContext" $restricted) | toJson }}
        {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if .Values.filesInSecret }}
        - {name: config, secret: {secretName: app}}
        {{- else }}
        - {name: config, configMap: {name: app}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- if .Values.secret }}
        - {name: secret, secret: {secretName: app-secret}}
        {{- end }}
        {{- if or .Values.bundle .Values.externalBundle }}
        - {name: bundle, configMap: {name: app-bundle}}
        {{- end }}
