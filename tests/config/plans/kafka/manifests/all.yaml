apiVersion: v1
kind: List
items:
  - apiVersion: v1
    kind: Service
    metadata: {name: kafka, namespace: data}
    spec: {clusterIP: None, ports: [{name: broker, port: 9094}]}
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: kafka, namespace: data}
    spec:
      serviceName: kafka
      selector: {}
      template:
        metadata: {annotations: {kubesup.dev/config: kafka}}
        spec:
          nodeName: node.one.example
          containers: [{name: kafka, ports: [{name: broker, containerPort: 9094}]}]
  - apiVersion: v1
    kind: ConfigMap
    metadata: {name: kafka, namespace: data}
    data:
      kafka.yaml: |
        zookeeper: {connect: "zookeeper:2181/kafka"}
        overrides: {num.io.threads: 16, log.segment.bytes: 1073741824}
      log.retention_hours: "24"
