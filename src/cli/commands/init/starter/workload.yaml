apiVersion: apps/v1
kind: {{kind}}
metadata:
  name: {{yaml_name}}
spec:
{{#if replicas}}
  replicas: {{replicas}}
{{/if}}
{{#if (eq kind "StatefulSet")}}
  serviceName: {{yaml_name}}
  # With the default policy, a Pod that is not ready blocks its own replacement, even after you fix the release.
  podManagementPolicy: Parallel
{{/if}}
  selector:
    matchLabels:
      app.kubernetes.io/name: {{yaml_name}}
      app.kubernetes.io/instance: {{yaml_name}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{yaml_name}}
        app.kubernetes.io/instance: {{yaml_name}}
        # kubesup's components network-policy and monitoring select this label.
        kubesup.dev/supervised: "true"
      annotations:
        kubectl.kubernetes.io/default-container: main
        # These volumes need not outlive the Pod, so they must not keep Cluster Autoscaler from removing a node.
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: kubesup-binary,kubesup-disk{{#each copies}},links-{{@index}}{{/each}}
        kubesup.dev/service: {{yaml_name}}
{{#if has_live_files}}
        # kubesup watches the ConfigMap of the volume files, and writes it to /kubesup/svc/{{name}}/files/.
        # With =*, two dots in a key stand for a slash.
        kubesup.dev/files: volume/files=*
{{/if}}
{{#if has_package}}
        kubesup.dev/config: {{name}}-values
        # Reject an edit if a template prints an undefined value.
        kubesup.dev/strict: "true"
{{/if}}
        # Try each edit on one Pod first, and roll it back if it fails.
        kubesup.dev/rollout: canary
{{#if is_port_check}}
        # This check shows only that the port is open. http://pod-ip:PORT/PATH or exec:COMMAND finds more bad edits.
{{/if}}
{{#if health_check}}
        kubesup.dev/health-check: {{health_check}}
{{else}}
        # Set a command that fails if the program does not work, or use hooks/health-check:
        # kubesup.dev/health-check: exec:COMMAND
{{/if}}
        # To restart a hung program, uncomment this setting. The health check must need a response from the program,
        # and must not test a dependency, whose outage would restart every program.
        # kubesup.dev/on-health-failure: restart
{{> settings}}
    spec:
      serviceAccountName: {{yaml_name}}
      enableServiceLinks: false
      securityContext:
{{#if ids}}
        runAsUser: {{ids.uid}}
{{#if ids.gid includeZero=true}}
        runAsGroup: {{ids.gid}}
{{/if}}
{{/if}}
{{#if (eq user "numeric")}}
        runAsNonRoot: true
{{/if}}
{{#if (eq user "unknown")}}
        # The image may start as root. Only this group can read the token, and a worker leaves it when it drops privileges.
        fsGroup: 9631
{{else}}
{{#if (and claims (ne user "root"))}}
        # Only root could write to a new volume claim without a group. This one has no other members.
        fsGroup: 9631
{{/if}}
{{/if}}
{{#if (and claims (ne user "root"))}}
        # Keep the modes of existing data. A database can refuse files that the group may write.
        fsGroupChangePolicy: OnRootMismatch
{{/if}}
        seccompProfile: {type: RuntimeDefault}
{{#if needs_sysctl}}
        # Allow this user to listen on ports below 1024. Kubernetes rejects this setting with hostNetwork: true.
        sysctls:
          - {name: net.ipv4.ip_unprivileged_port_start, value: "0"}
{{/if}}
      initContainers:
        - name: install-kubesup
          image: {{kubesup_image}}
          args: [install, /kubesup]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: kubesup-binary, mountPath: /kubesup}
{{#if copies}}
        # Without root, kubesup can create its links only in a volume. This container fills each such volume with the
        # image's own files, so that none of them is hidden.
        - name: copy-files
          # kustomization.yaml replaces this image with that of the container main.
          image: {{image}}
          command: [/kubesup/kubesup, copy, --to, /copy]
          args:
{{#each copies}}
            - {{path}}
{{/each}}
          securityContext:
            allowPrivilegeEscalation: false
{{#if (eq user "numeric")}}
            capabilities: {drop: [ALL]}
{{/if}}
          volumeMounts:
            - {name: kubesup-binary, mountPath: /kubesup, readOnly: true}
{{#each copies}}
            - name: links-{{@index}}
              mountPath: {{target}}
{{/each}}
{{/if}}
{{#if claims}}
        # Give each new volume claim a directory with the image's files, owner and mode, and without lost+found.
        - name: prepare-volumes
          # kustomization.yaml replaces this image with that of the container main.
          image: {{image}}
          command: [/kubesup/kubesup, copy, --to, /copy, --once-into, content]
          args:
{{#each claims}}
            - {{path}}
{{/each}}
          securityContext:
            allowPrivilegeEscalation: false
{{#if (eq user "numeric")}}
            capabilities: {drop: [ALL]}
{{/if}}
          volumeMounts:
            - {name: kubesup-binary, mountPath: /kubesup, readOnly: true}
{{#each claims}}
            - name: {{name}}
              mountPath: {{target}}
{{/each}}
{{/if}}
      containers:
        - name: main
          # kubesup replaces the entrypoint. After an upgrade of the image, compare its entrypoint and command with args,
          # and its STOPSIGNAL with kubesup.dev/stop-signal. Also check that its user is unchanged.
          image: {{image}}
          command: [/kubesup/kubesup, run, {{#if has_package}}--package, /kubesup/package, {{/if}}--]
          args:
{{#each command}}
            - {{this}}
{{/each}}
{{#if env}}
          env:
{{#each env}}
            - name: {{name}}
              value: {{value}}
{{/each}}
{{/if}}
{{#if has_package}}
          # The values of secrets.toml, if kustomization.yaml generates the Secret. The program inherits this variable.
{{#unless env}}
          # env:
{{/unless}}
          #   - name: KUBESUP_CFG
          #     valueFrom:
          #       secretKeyRef: {name: {{name}}-secrets, key: secrets.toml}
{{/if}}
          # The monitoring component scrapes the port supervisor. The network-policy component admits clients to
          # program-tcp-1 to program-tcp-8, and to program-udp-1 to program-udp-8.
          ports:
{{#each container_ports}}
            - {name: {{name}}, containerPort: {{port.number}}{{#if (eq port.protocol "udp")}}, protocol: UDP{{/if~}} }
{{/each}}
            - {name: supervisor, containerPort: 9631}
          # kubesup's response already includes the health check and its threshold.
          readinessProbe:
            httpGet: {path: /readyz, port: 9631}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 1
          livenessProbe:
            httpGet: {path: /livez, port: 9631}
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
{{#if (eq user "numeric")}}
            # Some images give their program this file capability, and it cannot start without it.
            capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}
{{/if}}
{{#if (eq user "named")}}
            # Only root could use this capability. Without it, no worker with fewer privileges can get the token.
            capabilities: {drop: [SETUID]}
{{/if}}
          volumeMounts:
{{> mounts}}
{{#each copies}}
            # A writable copy of the image's directory, from the init container copy-files.
            - name: links-{{@index}}
              mountPath: {{path}}
{{/each}}
{{#each live_directories}}
            # kubesup keeps the files of files/{{source}}/ in this volume. The second mount hides the image's directory.
            - {name: {{volume}}, mountPath: {{written~}} }
            - name: {{volume}}
              mountPath: {{path}}
              readOnly: true
{{/each}}
{{#each claims}}
            # The program's data, which outlives the Pod.
            - name: {{name}}
              mountPath: {{path}}
              subPath: content
{{/each}}
            # For `kubectl exec POD -- kubesup status`.
            - {name: kubesup-binary, mountPath: /usr/local/bin/kubesup, subPath: kubesup, readOnly: true}
{{#if has_package}}
            - {name: package, mountPath: /kubesup/package}
            - {name: hooks, mountPath: /kubesup/package/hooks}
{{#each template_directories}}
            - {name: {{suffix}}, mountPath: /kubesup/package/{{path~}} }
{{/each}}
{{/if}}
{{#if (or secret_files (not has_package))}}
            # For passwords, if kustomization.yaml generates the Secret:
            # - {name: secrets, mountPath: /etc/secrets, readOnly: true}
{{/if}}
      volumes:
{{> volumes}}
{{#if has_live_files}}
        # No container mounts this volume. It names the ConfigMap in a field that kustomize updates in an overlay.
        - name: files
          configMap: {name: {{name}}-files}
{{/if}}
{{#each live_directories}}
        - {name: {{volume}}, emptyDir: {medium: Memory}}
{{/each}}
{{#each copies}}
        - {name: links-{{@index}}, emptyDir: {}}
{{/each}}
{{#if has_package}}
        - name: package
          configMap: {name: {{name}}-package}
        - name: hooks
          configMap: {name: {{name}}-hooks}
{{#each template_directories}}
        - name: {{suffix}}
          configMap: {name: {{@root.name}}-{{suffix~}} }
{{/each}}
{{/if}}
{{#if (or secret_files (not has_package))}}
        # - {name: secrets, secret: {secretName: {{name}}-secrets}}
{{/if}}
{{#if claims}}
  # Each Pod has its own claims, from the default StorageClass. They remain if you delete the StatefulSet. Kubernetes
  # rejects a later change to this list, so choose the size before you deploy.
  volumeClaimTemplates:
{{#each claims}}
    - metadata: {name: {{name~}} }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: "{{@root.storage_size}}"}
{{/each}}
{{/if}}
