{{/* These checks refuse values with which the new Pod would not start. The default workload has only one Pod, so the
     release must fail before anything is applied. */}}

{{/* Returns the settings that a Pod annotation can set. */}}
{{- define "kubesup.settings" -}}
bind binding-mode check check-timeout cluster-domain config debounce demotion-timeout drain-delay drain-timeout env
events file-modes files group health-check health-check-interval health-check-start-delay health-check-threshold
health-check-timeout hooks lease-duration link link-replace log-format min-members name on-exit on-health-failure org
output post-stop-timeout reconfigure reconfigure-confirm reconfigure-credentials reconfigure-error reconfigure-timeout
remap-exit restart-budget restart-if-changed rewrite-signal role-label rollout rollout-max-unavailable rollout-timeout
secrets service service-max-backoff-period service-min-backoff-period service-restart-cooldown-period shutdown-timeout
signal-target stability-window start-timeout stop-signal strict suitability-interval suitability-timeout templates
topology user watch
{{- end -}}

{{/* Fails if a kubesup annotation is not a setting. Takes the Pod template. */}}
{{- define "kubesup.validateAnnotations" -}}
{{- $settings := regexSplit `\s+` (include "kubesup.settings" .) -1 -}}
{{- $own := printf "%s.kubesup.dev" (first .spec.containers).name -}}
{{- range $annotation, $_ := .metadata.annotations -}}
{{- if and (has (dir $annotation) (list "kubesup.dev" $own)) (not (has (base $annotation) $settings)) -}}
{{- fail (printf "workload.annotations: invalid annotation %s: expected one of these settings after kubesup.dev/: %s" $annotation (join ", " $settings)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Returns a non-empty string if kubesup writes the content of a Secret. Takes a dict with `annotations`, `container`
     and `readsEnv`, which is whether a template reads the container's variables. */}}
{{- define "kubesup.writesSecret" -}}
{{- $secret := `(?i)(^|[\s,])secret/` -}}
{{- range $annotation, $value := .annotations -}}
{{- if and $value (hasSuffix "kubesup.dev/secrets" $annotation) }}yes{{ end -}}
{{- if and (hasSuffix "kubesup.dev/files" $annotation) (regexMatch $secret (toString $value)) }}yes{{ end -}}
{{- if and $.readsEnv (hasSuffix "kubesup.dev/env" $annotation) (regexMatch $secret (toString $value)) }}yes{{ end -}}
{{- end -}}
{{- range .container.env -}}
{{- if and (or $.readsEnv (eq .name "KUBESUP_CFG")) (.valueFrom).secretKeyRef }}yes{{ end -}}
{{- end -}}
{{- range .container.envFrom }}{{ if and $.readsEnv .secretRef }}yes{{ end }}{{ end -}}
{{- end -}}

{{/* Fails if kubesup would have to write a Secret to a disk. Takes a dict with the Pod `template` and the `values`. */}}
{{- define "kubesup.validateSecretStorage" -}}
{{- $container := first .template.spec.containers -}}
{{- $readsEnv := contains "kube.env" (toJson (pick .values "templates" "hooks")) -}}
{{- $variables := dict "KUBESUP_ROOT" "/kubesup" "KUBESUP_CACHE_SECRETS" "false" -}}
{{- range $container.env }}{{ $_ := set $variables .name (toString (default "" .value)) }}{{ end -}}
{{- /* The chart cannot evaluate a flag, or a variable from another object. */ -}}
{{- $isKnown := and $variables.KUBESUP_ROOT (not (regexMatch "--(root|cache-secrets)" (toJson (pick $container "command" "args")))) -}}
{{- if and $isKnown (eq $variables.KUBESUP_CACHE_SECRETS "false") (include "kubesup.writesSecret" (dict "annotations" .template.metadata.annotations "container" $container "readsEnv" $readsEnv)) -}}
{{- $root := clean $variables.KUBESUP_ROOT -}}
{{- $innermost := dict "name" "" "mountPath" "" -}}
{{- range $container.volumeMounts -}}
{{- $path := clean .mountPath -}}
{{- if and (or (hasPrefix (print $path "/") (print $root "/svc/")) (eq (dir $path) (print $root "/svc"))) (gt (len $path) (len $innermost.mountPath)) }}{{ $innermost = . }}{{ end -}}
{{- end -}}
{{- $medium := "" -}}
{{- range .template.spec.volumes }}{{ if eq .name $innermost.name }}{{ $medium = toString (.emptyDir).medium }}{{ end }}{{ end -}}
{{- if ne $medium "Memory" -}}
{{- fail (printf "workload.container.volumeMounts: kubesup writes the content of a Secret only to memory, but %s/svc is on a disk: mount an emptyDir with medium: Memory there, and any volume for the program's data at %s/disk, or accept a disk with the variable KUBESUP_CACHE_SECRETS=true" $root $root) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Fails if the kubesup image is older than the chart, as after an upgrade with --reuse-values. */}}
{{- define "kubesup.validateImage" -}}
{{- $version := regexFind `:\d+\.\d+\.\d+(@|$)` .Values.kubesup.image | trimAll ":@" -}}
{{- if and $version (semverCompare (printf "<%s" .Chart.AppVersion) $version) -}}
{{- fail (printf "kubesup.image: version %s is older than the chart: set an image of version %s, and upgrade with --reset-then-reuse-values instead of --reuse-values" $version .Chart.AppVersion) -}}
{{- end -}}
{{- end -}}

{{/* Fails if the cluster binds the generated service account to a role that is not kubesup's, because the program may
     need the token. Only a release with a cluster-scoped policy can expect to read bindings outside its namespace. */}}
{{- define "kubesup.validateHiddenToken" -}}
{{- $account := include "kubesup.serviceAccount" . -}}
{{- $ownRoles := list -}}
{{- range $path, $_ := .Files.Glob "files/**.yaml" -}}
{{- range regexSplit "(?m)^---$" ($.Files.Get $path) -1 -}}
{{- with (fromYaml .).roleRef }}{{ $ownRoles = append $ownRoles (printf "%s-%s" $.Release.Name .name) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $version := "rbac.authorization.k8s.io/v1" -}}
{{- $bindings := default list (lookup $version "RoleBinding" (ternary "" .Release.Namespace .Values.components.rollout) "").items -}}
{{- if .Values.components.rollout }}{{ $bindings = concat $bindings (default list (lookup $version "ClusterRoleBinding" "" "").items) }}{{ end -}}
{{- range $binding := $bindings -}}
{{- range .subjects -}}
{{- if and (eq .kind "ServiceAccount") (eq .name $account) (eq (toString (default $binding.metadata.namespace .namespace)) $.Release.Namespace) (not (has $binding.roleRef.name $ownRoles)) -}}
{{- fail (printf "workload.pod.automountServiceAccountToken: the binding %s gives the service account %s the role %s, but the program would not be able to read the token: set this value to true if the program or a sidecar calls the API server, and otherwise to false" $binding.metadata.name $account $binding.roleRef.name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
