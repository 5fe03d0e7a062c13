# The headless Service for peer discovery. Its EndpointSlices list all members, including those that are not ready. Port
# 9638 is Habitat's gossip port. kubesup does not listen on that port.
apiVersion: v1
kind: Service
metadata:
  name: demo
  labels: {app.kubernetes.io/name: demo}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: demo}
  ports:
    - name: gossip
      port: 9638
---
# Exposes the kubesup HTTP API: curl http://NODE:30631/services
apiVersion: v1
kind: Service
metadata:
  name: demo-supervisor
  labels: {app.kubernetes.io/name: demo}
spec:
  type: NodePort
  selector: {app.kubernetes.io/name: demo}
  ports:
    - name: supervisor
      port: 9631
      targetPort: supervisor
      nodePort: 30631
