podLabels: {}
podAnnotations: {}
# The program reports this name to its clients.
edit: first
extraConfig: ""
user: app
