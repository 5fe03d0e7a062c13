# Routes clients to the ready Pods. kubesup also finds the members of the group through this Service.
apiVersion: v1
kind: Service
metadata:
  name: {{yaml_name}}
spec:
  selector:
    app.kubernetes.io/name: {{yaml_name}}
    app.kubernetes.io/instance: {{yaml_name}}
{{#if ports}}
  ports:
{{#each ports}}
    - name: {{protocol}}-{{number}}
      port: {{number}}
      protocol: {{#if (eq protocol "udp")}}UDP{{else}}TCP{{/if}}
{{/each}}
{{else}}
  # A Service without ports must be headless.
  clusterIP: None
{{/if}}
