{{- /* Renders the objects of the monitoring component. Each object has its own switch, because the PodMonitor covers
     one release while the rules and the dashboard cover all releases. */ -}}
{{- $release := .Release.Name }}
{{- $label := dict "app.kubernetes.io/name" $release }}
{{- $monitoring := .Values.monitoring }}
{{- $objects := list }}
{{- if $monitoring.podMonitor }}
{{- $object := fromYaml (.Files.Get "files/monitoring/pod-monitor.yaml") }}
{{- $endpoint := mergeOverwrite (first $object.spec.podMetricsEndpoints) (deepCopy $monitoring.endpoint) }}
{{- $portNames := list }}
{{- range default list (.Values.workload.container).ports }}{{ $portNames = append $portNames .name }}{{ end }}
{{- if not (has $endpoint.port $portNames) }}
{{- fail (printf "monitoring.podMonitor: cannot find the metrics port: name port 9631 %q in workload.container.ports" $endpoint.port) }}
{{- end }}
{{- /* Select only this release's Pods. If two monitors select a Pod, duplicate series inflate sums. */}}
{{- $_ := merge $object.spec.selector.matchLabels $label }}
{{- $objects = append $objects $object }}
{{- end }}
{{- if $monitoring.rules }}{{ $objects = append $objects (fromYaml (.Files.Get "files/monitoring/rules.yaml")) }}{{ end }}
{{- if $monitoring.dashboard }}
{{- range (fromYaml (.Files.Get "files/monitoring/kustomization.yaml")).configMapGenerator }}
{{- $data := dict }}
{{- range .files }}
{{- $pair := splitn "=" 2 . }}
{{- $_ := set $data $pair._0 ($.Files.Get (printf "files/monitoring/%s" $pair._1)) }}
{{- end }}
{{- $metadata := dict "name" .name "labels" .options.labels }}
{{- $objects = append $objects (dict "apiVersion" "v1" "kind" "ConfigMap" "metadata" $metadata "data" $data) }}
{{- end }}
{{- end }}
{{- range $object := $objects }}
{{- $_ := set $object.metadata "name" (printf "%s-%s" $release $object.metadata.name) }}
{{- $_ := set $object.metadata "labels" (mergeOverwrite (default dict $object.metadata.labels) $label $monitoring.labels) }}
---
{{ toYaml $object }}
{{- end }}
