kind: Deployment
replicas: 3
# Additional fields of the workload's spec, the Pod's spec and the main container. The container's are templates.
workload: {}
pod: {}
container: {}
podLabels: {}
podAnnotations: {}
sidecars: []
initContainers: []
extraVolumes: []
extraVolumeMounts: []

# The name of the main container, which is also the name of its image.
program: ""
# The configuration files. Their contents are templates.
files: {}
# Stores the files in a Secret instead of a ConfigMap.
filesInSecret: false
# The directories that the program reads. The defaults are the mount paths of the chart's volumes.
paths: {config: /etc/app, secret: /etc/secret, bundle: /etc/bundle}
checksum: true
# Adds a container that signals nginx whenever the kubelet has updated a volume.
reloadSidecar: false
# The program reports this name to its clients.
edit: first
# Additional lines for the main configuration file.
config: ""

# The files of a Secret, each with a key and a content. A release replaces a list, whereas Helm would merge a map.
secret: []
secretChecksum: false
# The content of ca.txt in a second ConfigMap without a checksum.
bundle: ""
# Mounts that ConfigMap, but leaves its creation to another tool.
externalBundle: false
