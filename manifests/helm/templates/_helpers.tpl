{{/* Returns the directories of the base and the enabled components, separated by commas. */}}
{{- define "kubesup.directories" -}}
{{- $enabled := list "base" -}}
{{- with .Values.components -}}
{{- if .rollout }}{{ $enabled = append $enabled "rollout" }}{{ end -}}
{{- $workload := $.Values.workload -}}
{{- $replicas := max $workload.replicas (get (default dict $workload.spec) "replicas") -}}
{{- if and .rollout (or .largeGroup (eq $workload.kind "DaemonSet") (gt $replicas 200)) }}{{ $enabled = append $enabled "large-group" }}{{ end -}}
{{- if .leader }}{{ $enabled = append $enabled "leader" }}{{ end -}}
{{- if .roleLabel }}{{ $enabled = append $enabled "role-label" }}{{ end -}}
{{- if .events }}{{ $enabled = append $enabled "events" }}{{ end -}}
{{- if .networkPolicy }}{{ $enabled = append $enabled "network-policy" }}{{ end -}}
{{- end -}}
{{- if .Values.binds }}{{ $enabled = append $enabled "binds" }}{{ end -}}
{{- if .Values.secrets }}{{ $enabled = append $enabled "secrets" }}{{ end -}}
{{- join "," $enabled -}}
{{- end -}}

{{/* Applies a component's patch to a Pod spec, as kustomize does. Merges containers by name, where `kubesup-target`
     is the first container, and puts the patch's list entries first.
     Takes a dict with `pod` and `patch`, and modifies `pod` in place. */}}
{{- define "kubesup.patchPod" -}}
{{- $pod := .pod -}}
{{- range $key, $value := .patch -}}
{{- if has $key (list "containers" "initContainers") -}}
{{- $existing := dict -}}
{{- range default list (get $pod $key) }}{{ $_ := set $existing .name . }}{{ end -}}
{{- if eq $key "containers" }}{{ $_ := set $existing "kubesup-target" (first $pod.containers) }}{{ end -}}
{{- range $value -}}
{{- if hasKey $existing .name -}}
{{- $container := get $existing .name -}}
{{- $_ := set $container "volumeMounts" (concat (default list .volumeMounts) (default list $container.volumeMounts)) -}}
{{- if not $container.volumeMounts }}{{ $_ := unset $container "volumeMounts" }}{{ end -}}
{{- $_ := mergeOverwrite $container (omit . "name" "volumeMounts") -}}
{{- else -}}
{{- $_ := set $pod $key (prepend (default list (get $pod $key)) .) -}}
{{- end -}}
{{- end -}}
{{- else if eq $key "volumes" -}}
{{- $_ := set $pod $key (concat $value (default list (get $pod $key))) -}}
{{- else -}}
{{- $_ := set $pod $key $value -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Returns the name of the Pods' service account. */}}
{{- define "kubesup.serviceAccount" -}}
{{- default (printf "%s-kubesup" .Release.Name) (get (default dict .Values.workload.pod) "serviceAccountName") -}}
{{- end -}}

{{/* Returns the volumes and the mounts with which only kubesup can read the token, as in a project. */}}
{{- define "kubesup.privateToken" -}}
containers:
  - name: kubesup-target
    volumeMounts:
      - {name: kubesup-token, mountPath: /kubesup-token, readOnly: true}
      - {name: kubesup-service-account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
volumes:
  - name: kubesup-token
    projected:
      sources:
        - serviceAccountToken: {path: token, expirationSeconds: 3607}
  - name: kubesup-service-account
    projected:
      sources:
        - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
        - downwardAPI: {items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}
{{- end -}}

{{/* Returns the volumes and the mounts of kubesup's root directory, for an image that includes kubesup. */}}
{{- define "kubesup.rootVolumes" -}}
containers:
  - name: kubesup-target
    volumeMounts:
      - {name: kubesup, mountPath: /kubesup}
      - {name: kubesup-disk, mountPath: /kubesup/disk}
volumes:
  - {name: kubesup, emptyDir: {medium: Memory}}
  - {name: kubesup-disk, emptyDir: {}}
{{- end -}}
