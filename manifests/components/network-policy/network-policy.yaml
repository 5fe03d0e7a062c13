# Allows any client to reach the container port named `http`, and Pods in the same namespace to reach kubesup on port
# 9631. Kubelet probes come from the node and are always allowed.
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
