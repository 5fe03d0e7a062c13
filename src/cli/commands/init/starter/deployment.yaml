apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{yaml_name}}
spec:
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: {{yaml_name}}
      app.kubernetes.io/instance: {{yaml_name}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{yaml_name}}
        app.kubernetes.io/instance: {{yaml_name}}
      annotations:
        kubectl.kubernetes.io/default-container: main
        kubesup.dev/service: {{yaml_name}}
        kubesup.dev/config: {{name}}-values
        # kubesup.dev/secrets: {{name}}-secrets
        # Try each edit of a value on one Pod first, and roll it back if it fails.
        kubesup.dev/rollout: canary
        # Reject an edit if a template prints an undefined value.
        kubesup.dev/strict: "true"
{{#if is_port_check}}
        # This check shows only that the port is open. http://pod-ip:PORT/PATH or exec:COMMAND finds more bad edits.
{{/if}}
{{#if health_check}}
        kubesup.dev/health-check: {{health_check}}
{{else}}
        # Set a command that fails if the program does not work, or use hooks/health-check:
        # kubesup.dev/health-check: exec:COMMAND
{{/if}}
        # Exit if the program crashes twice in ten minutes, so that Kubernetes counts a restart and your alerts fire.
        kubesup.dev/restart-budget: 2/10m

        # To test an edit before the program loads it, set a command, or use hooks/check:
        # kubesup.dev/check: PROGRAM --test /kubesup/svc/{{name}}/config/{{first_template}}

        # An edit of a value restarts the program. To reload it instead, first add the check, or edits do not become
        # stable. Then set its signal and a text that it prints only after a successful reload, or use
        # hooks/reconfigure. Try a broken file: if the program still prints the text, keep the restart.
        # kubesup.dev/reconfigure: signal:HUP
        # kubesup.dev/reconfigure-confirm: output:TEXT
        # kubesup.dev/reconfigure-timeout: 10s

        # If SIGTERM does not stop the program gracefully, set the image's STOPSIGNAL:
        # kubesup.dev/stop-signal: QUIT
    spec:
      serviceAccountName: {{yaml_name}}
      enableServiceLinks: false
      securityContext:
        # If the program needs files that belong to a user of the image, use that user's IDs.
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
{{#if has_low_port}}
        # Allow this user to listen on ports below 1024.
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
            - {name: kubesup, mountPath: /kubesup}
      containers:
        - name: main
          image: {{image}}
          command: [/kubesup/kubesup, run, --package, /kubesup/package, --]
          args:
{{#each command}}
            - {{this}}
{{/each}}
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
            # Some images give their program this file capability, and it cannot start without it.
            capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}
          # The program can write to /tmp and /kubesup/svc/{{name}}/data. Both are deleted with the Pod.
          volumeMounts:
            - {name: kubesup, mountPath: /kubesup}
            - {name: tmp, mountPath: /tmp}
            # For `kubectl exec POD -- kubesup status`.
            - {name: kubesup, mountPath: /usr/local/bin/kubesup, subPath: kubesup, readOnly: true}
            - {name: package, mountPath: /kubesup/package}
            - {name: hooks, mountPath: /kubesup/package/hooks}
{{#each directories}}
            - {name: {{volume}}, mountPath: /kubesup/package/{{path~}} }
{{/each}}
      volumes:
        - {name: kubesup, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - name: package
          configMap: {name: {{name}}-package}
        - name: hooks
          configMap: {name: {{name}}-hooks}
{{#each directories}}
        - name: {{volume}}
          configMap: {name: {{@root.name}}-{{volume~}} }
{{/each}}
