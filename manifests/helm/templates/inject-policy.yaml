{{- if .Values.injectPolicy }}
{{- if semverCompare "< 1.36.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "injectPolicy: MutatingAdmissionPolicy requires Kubernetes 1.36: on an older cluster, use manifests/inject" }}
{{- end }}
{{- $policy := .Files.Get "files/inject-policy/policy.yaml" }}
{{- $selector := printf "namespaceSelector: %s" (toJson .Values.injectNamespaceSelector) }}
{{- $policy = regexReplaceAllLiteral "namespaceSelector: .*" $policy $selector }}
{{ regexReplaceAllLiteral "'kubesup:[0-9][^']*'" $policy (squote .Values.kubesup.image) }}
{{- end }}
