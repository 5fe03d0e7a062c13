title: CoreDNS
summary: It reloads, and keeps its ports open.
images: [coredns/coredns, registry.k8s.io/coredns/coredns]
files:
  Corefile: /etc/coredns/Corefile
  "*": /etc/coredns/
user: "65532:65532"
ports: [53, 53/udp]
command: [/coredns, -conf, "{{file}}"]
# The plugins health and ready close their ports during each reload.
health-check: tcp://pod-ip:{{port}}
reconfigure: signal:USR1
reconfigure-confirm: 'line:^\[INFO\] Reloading complete$'
reconfigure-error: '^\[(ERROR\] (Restart failed|SIGUSR1)|PANIC\] Restart): '
restart-if-changed: |
  ignore: [ \t]*#.*
  text: (^|\{[ \t]*)(?<name>proxyproto|pprof)\b[^{}\n]*(\{[^}]*\})?
  settings: runtime_metrics
  always: ^(?<name>acme)\b
example: {image: coredns/coredns, file: Corefile}
tested-version: 1.15.0
reload-cost: A reload empties the cache.
notes: |
  CoreDNS has no command that tests a file. It rejects an invalid file during the reload, and keeps the previous
  configuration.

  Omit the `reload` plugin, which would load an edit without kubesup. For a zone file, add a flag such as
  `--file db.example`, and refer to the file as `/etc/coredns/db.example`.
