{{- /* By default, there is no gate if it would have no canary to wait for, or if an update needs a manual step. */}}
{{- $spec := default dict .Values.workload.spec }}
{{- $isManual := or $spec.paused (eq (toString ($spec.updateStrategy).type) "OnDelete") (($spec.updateStrategy).rollingUpdate).partition }}
{{- $hasCanary := .Values.components.rollout }}
{{- range $annotation, $value := .Values.workload.annotations }}
{{- if and (hasSuffix "kubesup.dev/rollout" $annotation) (ne $value "canary") }}{{ $hasCanary = false }}{{ end }}
{{- end }}
{{- $isDefault := and (kindIs "invalid" .Values.gate) $hasCanary .Values.components.initContainer (not $isManual) }}
{{- if or .Values.gate $isDefault }}
{{- if not .Values.components.rollout }}{{ fail "gate: the Job waits for a canary rollout: set components.rollout to true" }}{{ end }}
{{- $workload := printf "%s-%s" .Release.Name .Values.workload.name }}
# The Job that `kubesup rbac --gate` prints. It fails the release if the rollout of an edit fails.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ trunc 55 $workload | trimSuffix "-" }}-kubesup
  annotations:
    helm.sh/hook: {{ ternary "post-upgrade" "post-install,post-upgrade" $isDefault }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    kustomize.toolkit.fluxcd.io/force: enabled
spec:
  podFailurePolicy:
    rules:
      - {action: FailJob, onExitCodes: {operator: In, values: [1, 2, 3]}}
  ttlSecondsAfterFinished: 86400
  template:
    # The Job would never end with the sidecar of a service mesh.
    metadata:
      labels: {sidecar.istio.io/inject: "false"}
      annotations: {linkerd.io/inject: disabled}
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      serviceAccountName: {{ include "kubesup.serviceAccount" . }}
      automountServiceAccountToken: true
      {{- with pick (default dict .Values.workload.pod) "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      containers:
        - name: gate
          image: {{ .Values.kubesup.image }}
          imagePullPolicy: IfNotPresent
          args: [rollout, status, "{{ lower .Values.workload.kind }}/{{ $workload }}", --wait, --timeout=15m{{ if $isDefault }}, --allow-unconfirmed{{ end }}]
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
