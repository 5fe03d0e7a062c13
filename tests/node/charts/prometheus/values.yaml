podLabels: {}
podAnnotations: {}
# The program reports this name to its clients.
edit: first
extraConfig: ""
web: {}
summary: "{{ $labels.instance }} reports {{ $value | humanize }}"
