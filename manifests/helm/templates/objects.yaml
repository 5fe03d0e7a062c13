{{- /* Renders the objects of the kustomize base and components, and adds the release name to their names. */ -}}
{{- $release := .Release.Name }}
{{- $label := dict "app.kubernetes.io/name" $release }}
{{- $watched := list "config" }}
{{- if .Values.templates }}{{ $watched = append $watched "templates" }}{{ end }}
{{- if .Values.hooks }}{{ $watched = append $watched "hooks" }}{{ end }}
{{- $configMaps := list }}
{{- range $watched }}{{ $configMaps = append $configMaps (printf "%s-%s" $release .) }}{{ end }}
{{- $boundLeases := list }}
{{- range .Values.binds }}{{ $boundLeases = append $boundLeases (printf "kubesup.%s.default" .) }}{{ end }}
{{- range $directory := splitList "," (include "kubesup.directories" .) }}
{{- range $path, $_ := $.Files.Glob (printf "files/%s/*.yaml" $directory) }}
{{- range $text := regexSplit "(?m)^---$" ($.Files.Get $path) -1 }}
{{- $object := fromYaml $text }}
{{- $lease := printf "kubesup.%s-peers.default" $release }}
{{- $rolloutState := printf "%s.rollout" $lease }}
{{- /* Cluster-scoped objects also include the namespace in their names, to avoid collisions. */}}
{{- $release := ternary (printf "%s-%s" $.Release.Namespace $release) $release (hasPrefix "ValidatingAdmission" $object.kind) }}
{{- $name := printf "%s-%s" $release $object.metadata.name }}
{{- $_ := set $object.metadata "labels" (merge (default dict $object.metadata.labels) $label) }}
{{- $_ := set $object.metadata "name" (ternary $lease $name (eq $object.kind "Lease")) }}
{{- if eq $object.kind "RoleBinding" }}
{{- $_ := set $object.roleRef "name" (printf "%s-%s" $release $object.roleRef.name) }}
{{- range $object.subjects }}{{ $_ := set . "name" (printf "%s-%s" $release .name) }}{{ end }}
{{- else if eq $object.kind "Role" }}
{{- range $object.rules }}
{{- if eq $directory "large-group" }}
{{- $reports := list }}
{{- range .resourceNames }}{{ $reports = append $reports (print $rolloutState (ext .)) }}{{ end }}
{{- $_ := set . "resourceNames" $reports }}
{{- else if has "configmaps" .resources }}{{ $_ := set . "resourceNames" (ternary (list $rolloutState) $configMaps (eq $directory "rollout")) }}{{ end }}
{{- if has "deployments" .resources }}{{ $_ := set . "resourceNames" (list (printf "%s-%s" $release $.Values.workload.name)) }}{{ end }}
{{- if has "leases" .resources }}{{ $_ := set . "resourceNames" (ternary $boundLeases (list $lease) (eq $directory "binds")) }}{{ end }}
{{- if has "services" .resources }}{{ $_ := set . "resourceNames" $.Values.binds }}{{ end }}
{{- if has "secrets" .resources }}{{ $_ := set . "resourceNames" $.Values.secrets }}{{ end }}
{{- end }}
{{- else if eq $object.kind "Service" }}
{{- $_ := merge $object.spec.selector $label }}
{{- else if eq $object.kind "NetworkPolicy" }}
{{- $_ := merge $object.spec.podSelector.matchLabels $label }}
{{- if not (hasKey (default dict $.Values.workload.container) "ports") }}
{{- fail "components.networkPolicy: the policy would block the program's ports: list them in workload.container.ports, or set it to [] if the program has no ports" }}
{{- end }}
{{- $programPorts := list }}
{{- range $.Values.workload.container.ports }}
{{- if ne (int .containerPort) 9631 }}{{ $programPorts = append $programPorts (dict "protocol" (default "TCP" .protocol) "port" (default .containerPort .name)) }}{{ end }}
{{- end }}
{{- with $.Values.monitoring }}
{{- if and .podMonitor (not .namespace) }}
{{- fail "monitoring.podMonitor: components.networkPolicy would block Prometheus: set monitoring.namespace to the namespace of Prometheus" }}
{{- end }}
{{- if .namespace }}
{{- $prometheus := dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" .namespace)) }}
{{- $supervisorRule := first $object.spec.ingress }}
{{- $_ := set $supervisorRule "from" (append $supervisorRule.from $prometheus) }}
{{- end }}
{{- end }}
{{- /* The second rule lists the program's ports. Remove the rule if the list is empty, because it would allow all ports.
       The third rule is for projects. */}}
{{- $_ := set (index $object.spec.ingress 1) "ports" $programPorts }}
{{- $_ := set $object.spec "ingress" (slice $object.spec.ingress 0 (ternary 1 2 (empty $programPorts))) }}
{{- else if eq $object.kind "PodDisruptionBudget" }}
{{- $_ := merge $object.spec.selector.matchLabels $label }}
{{- else if eq $object.kind "ValidatingAdmissionPolicy" }}
{{- /* The policy covers only this release, because another release can have another version of kubesup. */}}
{{- $accounts := list (printf "%s-kubesup" $.Release.Name) (include "kubesup.serviceAccount" $) | uniq }}
{{- $own := ternary (printf "params.metadata.name in %s" (toJson $accounts)) (printf "request.?name.orValue('').startsWith('%s')" $rolloutState) (hasKey $object.spec "paramKind") }}
{{- $_ := set $object.spec "matchConditions" (append $object.spec.matchConditions (dict "name" "own-release" "expression" $own)) }}
{{- else if eq $object.kind "ValidatingAdmissionPolicyBinding" }}
{{- $_ := set $object.spec "matchResources" (dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" $.Release.Namespace))) }}
{{- $_ := set $object.spec "policyName" (printf "%s-%s" $release $object.spec.policyName) }}
{{- else if and (eq $object.kind "ConfigMap") (eq $directory "rollout") }}
{{- $_ := set $object.metadata "name" $rolloutState }}
{{- else if and (eq $object.kind "ConfigMap") $.Values.config }}
{{- $_ := set $object "data" $.Values.config }}
{{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
{{- range $key := list "templates" "hooks" }}
{{- with get $.Values $key }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $release }}-{{ $key }}
  labels: {{ toJson $label }}
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
