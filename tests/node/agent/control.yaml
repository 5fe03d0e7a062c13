# The guide's DNS server without kubesup. agent.sh gives it port 54, and a ConfigMap with a hash in its name.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: control
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: control}
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: control}
    spec:
      hostNetwork: true
      tolerations:
        - operator: Exists
      securityContext: {runAsUser: 0}
      containers:
        - name: main
          image: unbound:node
          command: [/usr/sbin/unbound, -d]
          startupProbe:
            exec: {command: [unbound-control, status]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          readinessProbe:
            exec: {command: [drill, -p, "54", localhost, "@127.0.0.1"]}
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts:
            - {name: files, mountPath: /etc/unbound}
      volumes:
        - {name: files, configMap: {name: control}}
