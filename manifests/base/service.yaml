# The headless Service for peer discovery. kubesup reads its EndpointSlices, which include Pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {kubesup.dev/supervised: "true"}
  ports:
    - name: supervisor
      port: 9631
      targetPort: 9631
