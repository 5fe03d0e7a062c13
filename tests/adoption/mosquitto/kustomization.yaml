resources:
- statefulset.yaml
- service.yaml
configMapGenerator:
- name: broker
  files:
  - mosquitto.conf
