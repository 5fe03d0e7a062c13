# Runs the container {{container}} under kubesup. To change a field that is not here, edit the original manifest.
apiVersion: apps/v1
kind: {{kind}}
metadata:
  name: {{workload}}
{{#if namespace}}
  namespace: {{namespace}}
{{/if}}
{{#if workload_annotations}}
  annotations:
    # Reloader must not replace the Pods for the objects that kubesup reloads.
{{#each workload_annotations}}
    {{this}}
{{/each}}
{{/if}}
spec:
  template:
    metadata:
      annotations:
{{#each pod_annotations}}
        {{this}}
{{/each}}
        kubesup.dev/name: {{yaml_name}}
        kubesup.dev/service: {{service}}
        # The ConfigMaps of these volumes are live. kubesup writes their files, so do not mount the volumes.
        kubesup.dev/files: {{files}}
{{#if modes}}
        kubesup.dev/file-modes: {{modes}}
{{/if}}
{{#if watch}}
        # Reload the program after a change to these Secrets.
        kubesup.dev/watch: {{watch}}
{{/if}}
        # Try each edit on one Pod first, and roll it back if it fails.
        kubesup.dev/rollout: canary
        kubesup.dev/health-check: {{health_check}}
{{#each timing}}
        kubesup.dev/{{this}}
{{/each}}
{{> settings}}
    spec:
{{#each pod_fields}}
      {{this}}
{{/each}}
      initContainers:
        - name: install-kubesup
          image: {{kubesup_image}}
          args: [install, /kubesup]
{{#if init_resources}}
          resources: {{init_resources}}
{{/if}}
          securityContext: {{init_security}}
          volumeMounts:
            - {name: kubesup-binary, mountPath: /kubesup}
{{#if has_copies}}
        # kubesup can create its links only in a volume. This container fills that volume with the image's own files.
        - name: kubesup-copy
          # kustomization.yaml replaces this image with that of the container {{container}}.
          image: {{image}}
          command: [/kubesup/kubesup, copy, --to, /copy]
          args:
{{#each directories}}
{{#if is_copy}}
            - {{path}}
{{/if}}
{{/each}}
{{#if init_resources}}
          resources: {{init_resources}}
{{/if}}
          securityContext: {{init_security}}
          volumeMounts:
            - {name: kubesup-binary, mountPath: /kubesup, readOnly: true}
{{#each directories}}
{{#if is_copy}}
            - {name: {{volume}}, mountPath: {{target~}} }
{{/if}}
{{/each}}
{{/if}}
      containers:
{{#each earlier_containers}}
        # This line only keeps the order of the containers.
        - name: {{this}}
{{/each}}
        - name: {{container}}
          # kubesup replaces the entrypoint. After an upgrade of the image, compare its entrypoint with the words
          # after --, and its STOPSIGNAL with kubesup.dev/stop-signal.
{{#each container_fields}}
          {{this}}
{{/each}}
          # kubesup's response includes the health check.
          readinessProbe:
{{#each readiness}}
            {{this}}
{{/each}}
{{#if liveness}}
          # The probe must not kill the container while kubesup restarts the program.
          livenessProbe:
{{#each liveness}}
            {{this}}
{{/each}}
{{/if}}
          volumeMounts:
{{> mounts}}
            # For `kubectl exec POD -- kubesup status`.
            - {name: kubesup-binary, mountPath: /usr/local/bin/kubesup, subPath: kubesup, readOnly: true}
{{#if scripts}}
            - {name: kubesup-scripts, mountPath: {{scripts.path}}, readOnly: true}
{{/if}}
{{#if adds_tmp}}
            - {name: kubesup-tmp, mountPath: /tmp}
{{/if}}
            # kubesup provides the live files at their previous paths.
{{#each removed_mounts}}
            - {mountPath: {{this}}, $patch: delete}
{{/each}}
{{#each directories}}
            - {name: {{volume}}, mountPath: {{path}}{{#if writable}}, readOnly: true{{else if was_read_only}}, readOnly: null{{/if}}{{#if has_sub_path}}, subPath: null{{/if~}} }
{{#if writable}}
            - {name: {{volume}}, mountPath: {{writable~}} }
{{/if}}
{{/each}}
      volumes:
{{> volumes}}
{{#each directories}}
        - {name: {{volume}}, emptyDir: {{#if is_copy}}{}{{else}}{medium: Memory}{{/if~}} }
{{/each}}
{{#if scripts}}
        - {name: kubesup-scripts, configMap: {name: {{scripts.name~}} } }
{{/if}}
{{#if adds_tmp}}
        - {name: kubesup-tmp, emptyDir: {}}
{{/if}}
