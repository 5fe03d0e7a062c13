{{- if .Values.gate.enabled }}
# The Job that `kubesup rbac --gate` prints. It fails the release if the rollout of an edit fails.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-kubesup
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    kustomize.toolkit.fluxcd.io/force: enabled
spec:
  podFailurePolicy:
    rules:
      - {action: FailJob, onExitCodes: {operator: In, values: [1, 2, 3]}}
  ttlSecondsAfterFinished: 86400
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      serviceAccountName: {{ .Release.Name }}
      automountServiceAccountToken: true
      containers:
        - name: gate
          image: {{ .Values.gate.image }}
          imagePullPolicy: IfNotPresent
          args: [rollout, status, "deployment/{{ .Release.Name }}", --wait, --timeout=15m]
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: {cpu: 50m, memory: 32Mi}
            limits: {cpu: 200m, memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            seccompProfile: {type: RuntimeDefault}
{{- end }}
