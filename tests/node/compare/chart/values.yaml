kind: Deployment
replicas: 3
# Additional fields of the workload's spec, the Pod's spec and the main container.
workload: {}
pod: {}
container: {}
podLabels: {}
podAnnotations: {}
sidecars: []

# The name of the main container, which is also the name of its image.
program: ""
# The configuration files. Their contents are templates.
files: {}
configPath: ""
# How the files reach the container: directory, secret, projected, subPath or initContainer.
delivery: directory
checksum: true
# Adds a container that signals nginx whenever the kubelet has updated a volume.
reloadSidecar: false
# The program reports this name to its clients.
edit: first
# Additional lines for the main configuration file.
config: ""

# The key and the content of a Secret with one file in /etc/secret.
secret: {}
secretChecksum: false
# The content of /etc/bundle/ca.txt, from a second ConfigMap without a checksum.
bundle: ""
# Mounts that ConfigMap, but leaves its creation to another tool.
externalBundle: false
