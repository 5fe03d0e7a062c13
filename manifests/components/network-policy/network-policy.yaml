# Allows any client to reach the container port named `http` and the ports of a project, and Pods in the same namespace
# to reach kubesup on port 9631. Kubelet probes come from the node and are always allowed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kubesup
spec:
  podSelector:
    matchLabels: {kubesup.dev/supervised: "true"}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
      ports:
        - protocol: TCP
          port: 9631
    # List each port of the program. All other ports are blocked.
    - ports:
        - protocol: TCP
          port: http
    # The names that `kubesup init` gives to the program's ports.
    - ports:
        - {protocol: TCP, port: program-tcp-1}
        - {protocol: TCP, port: program-tcp-2}
        - {protocol: TCP, port: program-tcp-3}
        - {protocol: TCP, port: program-tcp-4}
        - {protocol: TCP, port: program-tcp-5}
        - {protocol: TCP, port: program-tcp-6}
        - {protocol: TCP, port: program-tcp-7}
        - {protocol: TCP, port: program-tcp-8}
        - {protocol: UDP, port: program-udp-1}
        - {protocol: UDP, port: program-udp-2}
        - {protocol: UDP, port: program-udp-3}
        - {protocol: UDP, port: program-udp-4}
        - {protocol: UDP, port: program-udp-5}
        - {protocol: UDP, port: program-udp-6}
        - {protocol: UDP, port: program-udp-7}
        - {protocol: UDP, port: program-udp-8}
