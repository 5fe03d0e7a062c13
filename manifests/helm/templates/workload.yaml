{{- $release := .Release.Name }}
{{- $w := .Values.workload }}
{{- $labels := dict "app.kubernetes.io/name" $release "kubesup.dev/supervised" "true" }}
{{- $annotations := dict "kubesup.dev/config" (printf "%s-config" $release) }}
{{- /* Kubernetes counts each crash of a healthy program, unless the user has chosen a restart budget. */}}
{{- if not (hasKey (default dict $w.annotations) "kubesup.dev/restart-budget") }}{{ $_ := set $annotations "kubesup.dev/on-exit" "restart-until-healthy" }}{{ end }}
{{- if .Values.templates }}{{ $_ := set $annotations "kubesup.dev/templates" (printf "%s-templates" $release) }}{{ end }}
{{- if .Values.hooks }}{{ $_ := set $annotations "kubesup.dev/hooks" (printf "%s-hooks" $release) }}{{ end }}
{{- if .Values.components.rollout }}
{{- $_ := set $annotations "kubesup.dev/rollout" "canary" }}
{{- if ne $w.kind "StatefulSet" }}{{ $_ := set $annotations "kubesup.dev/service" (printf "%s-peers" $release) }}{{ end }}
{{- end }}
{{- $container := mergeOverwrite (dict "name" "main" "image" (required "workload.image is required: set it to the image of your program" $w.image)) (deepCopy (default dict $w.container)) }}
{{- /* kubesup outlives a failed program, so a Pod without a probe would stay ready. A probe in the values replaces this
       probe as a whole, because a probe can have only one handler. */}}
{{- if not (hasKey (default dict $w.container) "readinessProbe") }}
{{- $_ := set $container "readinessProbe" (dict "httpGet" (dict "path" "/readyz" "port" 9631) "periodSeconds" 1 "timeoutSeconds" 5 "failureThreshold" 1) }}
{{- end }}
{{- with $w.args }}{{ $_ := set $container "args" . }}{{ end }}
{{- if .Values.components.initContainer }}{{ $_ := set $container "command" (concat (list "/kubesup/kubesup" "run" "--") (default list $container.command)) }}{{ end }}
{{- $pod := mergeOverwrite (dict "serviceAccountName" (printf "%s-kubesup" $release) "enableServiceLinks" false) (deepCopy (default dict $w.pod)) }}
{{- $_ := set $pod "containers" (prepend (default list $pod.containers) $container) }}
{{- /* Apply the kustomize patches of the components that modify the workload. */}}
{{- range $component := list "initContainer" "restricted" }}
{{- if get $.Values.components $component }}
{{- $kustomization := fromYaml ($.Files.Get (printf "files/%s/kustomization.yaml" (kebabcase $component))) }}
{{- range $kustomization.patches }}
{{- if eq .target.kind $w.kind }}
{{- $patch := (fromYaml .patch).spec.template }}
{{- include "kubesup.patchPod" (dict "pod" $pod "patch" $patch.spec) }}
{{- $_ := merge $annotations (default dict ($patch.metadata).annotations) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- /* The image may start as root, and its workers must not get the token, with which they could forge the rollout state.
       Only this group can read the token, and a worker leaves the group when it drops privileges. */}}
{{- $context := default dict $pod.securityContext }}
{{- $own := mergeOverwrite (deepCopy $context) (deepCopy (default dict $container.securityContext)) }}
{{- if and .Values.components.rollout (not .Values.components.restricted) (not (or $own.runAsNonRoot $own.runAsUser (hasKey $context "fsGroup"))) }}
{{- $_ := set $pod "securityContext" (set $context "fsGroup" 9631) }}
{{- end }}
{{- /* Hide the token from a program that does not run as root, unless the values choose an account or mount its token. */}}
{{- $hidesToken := and .Values.components.initContainer (or $own.runAsNonRoot $own.runAsUser) (eq (toString $own.allowPrivilegeEscalation) "false") (not ($w.pod).serviceAccountName) (not $pod.automountServiceAccountToken) }}
{{- range $container.volumeMounts }}
{{- if hasSuffix "/run/secrets/kubernetes.io/serviceaccount" (clean .mountPath) }}{{ $hidesToken = false }}{{ end }}
{{- end }}
{{- if $hidesToken }}
{{- if not (hasKey $pod "automountServiceAccountToken") }}{{ include "kubesup.validateHiddenToken" . }}{{ end }}
{{- include "kubesup.patchPod" (dict "pod" $pod "patch" (fromYaml (include "kubesup.privateToken" .))) }}
{{- end }}
{{- /* kubesup needs a volume for its files if the root filesystem is read-only, or if they can contain a Secret. */}}
{{- $needsVolume := or .Values.components.restricted (include "kubesup.writesSecret" (dict "annotations" $w.annotations "container" $container "readsEnv" true)) }}
{{- range $container.volumeMounts }}
{{- if or (eq .name "kubesup") (eq (clean .mountPath) "/kubesup") }}{{ $needsVolume = false }}{{ end }}
{{- end }}
{{- if $needsVolume }}
{{- include "kubesup.patchPod" (dict "pod" $pod "patch" (fromYaml (include "kubesup.rootVolumes" .))) }}
{{- $_ := set $annotations "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "kubesup-disk" }}
{{- end }}
{{- /* A volume from the values replaces the chart's volume for the program's data. */}}
{{- range ($w.container).volumeMounts }}
{{- if eq (clean .mountPath) "/kubesup/disk" }}
{{- $_ := set $container "volumeMounts" (without $container.volumeMounts (dict "name" "kubesup-disk" "mountPath" "/kubesup/disk")) }}
{{- end }}
{{- end }}
{{- range $pod.initContainers }}
{{- if eq .name "kubesup-install" }}{{ include "kubesup.validateImage" $ }}{{ $_ := set . "image" $.Values.kubesup.image }}{{ end }}
{{- end }}
{{- $spec := dict "selector" (dict "matchLabels" (deepCopy $labels)) "template" (dict "metadata" (dict "labels" $labels "annotations" (mergeOverwrite $annotations (default dict $w.annotations))) "spec" $pod) }}
{{- if ne $w.kind "DaemonSet" }}{{ $_ := set $spec "replicas" $w.replicas }}{{ end }}
{{- if eq $w.kind "StatefulSet" }}
{{- $_ := set $spec "serviceName" (printf "%s-peers" $release) }}
{{- /* With OrderedReady, a rollback does not replace a Pod that never became ready. */}}
{{- $_ := set $spec "podManagementPolicy" "Parallel" }}
{{- end }}
{{- $spec = mergeOverwrite $spec (default dict $w.spec) }}
{{- /* A null value removes a field. */}}
{{- range $key, $value := $spec }}{{ if kindIs "invalid" $value }}{{ $_ := unset $spec $key }}{{ end }}{{ end }}
{{- include "kubesup.validateAnnotations" $spec.template }}
{{- include "kubesup.validateSecretStorage" (dict "template" $spec.template "values" .Values) }}
apiVersion: apps/v1
kind: {{ $w.kind }}
metadata:
  name: {{ $release }}-{{ $w.name }}
  labels: {{ toJson (dict "app.kubernetes.io/name" $release) }}
spec:
  {{- toYaml $spec | nindent 2 }}
