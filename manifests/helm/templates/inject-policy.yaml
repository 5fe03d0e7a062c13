{{- if .Values.injectPolicy }}
{{- if semverCompare "< 1.36.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "injectPolicy: MutatingAdmissionPolicy requires Kubernetes 1.36: on an older cluster, use kubesup inject" }}
{{- end }}
{{- $policy := .Files.Get "files/install/inject-policy.yaml" }}
{{- $selector := printf "namespaceSelector: %s" (toJson .Values.injectNamespaceSelector) }}
{{- $policy = regexReplaceAllLiteral "namespaceSelector: .*" $policy $selector }}
{{- $policy = regexReplaceAllLiteral "'kubesup:[0-9][^']*'" $policy (squote .Values.kubesup.image) }}
{{- range (fromYaml $policy).items }}
{{ toYaml . }}
---
{{- end }}
{{- /* The state policy gets its own name, because a kustomize overlay can own a copy with the original name. */}}
{{ .Files.Get "files/rollout/policy.yaml" | replace "kubesup-rollout" "kubesup-inject-rollout" }}
{{- end }}
