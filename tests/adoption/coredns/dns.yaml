apiVersion: v1
kind: ServiceAccount
metadata:
  name: dns
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: dns
data:
  Corefile: |
    .:53 {
        errors
        health {
            lameduck 5s
        }
        ready
        reload
        hosts {
            192.0.2.1 app.example
        }
    }
---
# Clients use the Pod of their own node, so there is no Service.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dns
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: dns
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: dns
    spec:
      serviceAccountName: dns
      securityContext:
        sysctls:
          - {name: net.ipv4.ip_unprivileged_port_start, value: "0"}
      containers:
        - name: coredns
          image: coredns/coredns
          args: [-conf, /etc/coredns/Corefile]
          ports:
            - {name: dns, containerPort: 53, protocol: UDP}
            - {name: dns-tcp, containerPort: 53, protocol: TCP}
          readinessProbe:
            httpGet: {path: /ready, port: 8181}
          livenessProbe:
            httpGet: {path: /health, port: 8080}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
          volumeMounts:
            - {name: config, mountPath: /etc/coredns, readOnly: true}
      volumes:
        - name: config
          configMap:
            name: dns
            items:
              - {key: Corefile, path: Corefile}
