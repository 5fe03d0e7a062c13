apiVersion: v1
kind: Service
metadata: {name: zookeeper, namespace: data}
spec: {clusterIP: None, ports: [{name: client, port: 2181}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: zookeeper-1, namespace: data, labels: {kubernetes.io/service-name: zookeeper}}
addressType: IPv4
ports: [{name: client, port: 2181}]
endpoints:
  - addresses: [10.1.0.10]
    hostname: zookeeper-0
    zone: a
    conditions: {ready: true}
    targetRef: {kind: Pod, name: zookeeper-0, uid: 00000000-0000-0000-0000-000000000000}
  - addresses: [10.1.0.11]
    hostname: zookeeper-1
    zone: b
    conditions: {ready: false}
    targetRef: {kind: Pod, name: zookeeper-1, uid: 11111111-1111-1111-1111-111111111111}
  - addresses: [10.1.0.12]
    hostname: zookeeper-2
    zone: c
    conditions: {ready: true}
    targetRef: {kind: Pod, name: zookeeper-2, uid: 22222222-2222-2222-2222-222222222222}
---
apiVersion: v1
kind: Pod
metadata:
  name: zookeeper-1
  namespace: data
  uid: 11111111-1111-1111-1111-111111111111
  labels: {app.kubernetes.io/name: zookeeper}
spec:
  subdomain: zookeeper
  containers: [{name: zookeeper}]
status: {podIP: 10.1.0.11}
