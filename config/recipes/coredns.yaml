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
reconfigure-error: '^\[(ERROR\] (Restart failed|SIGUSR1|Failed to start metrics handler): |PANIC\] Restart: |WARNING\] plugin/file: Failed to open "open )'
# A reload hides the error if ready cannot open its port, and does not start the certificate management of acme again.
restart-if-changed: |
  files: {{name}}, *.conf, *.server, *.override
  ignore: [ \t]*#.*
  text: (^|\{[ \t]*)(?<name>proxyproto|pprof|ready)([ \t]+[^{}\n]*(\{[^}]*\})?|$)
  settings: runtime_metrics
  always: ^(?<name>acme)[ \t]+[^{\s]
example: {image: coredns/coredns, file: Corefile}
tested-version: 1.15.0
reload-cost: >-
  A reload empties the cache, and closes the open TCP connections. Ten reloads failed 3 of 21,000 queries over TCP, and
  none of 44,000 over UDP.
notes: |
  CoreDNS has no command that tests a file. It rejects an invalid file during the reload, and keeps the previous
  configuration.

  Omit the `reload` plugin, which would load an edit without kubesup. For a zone file, add a flag such as
  `--file db.example`, and refer to the file as `/etc/coredns/db.example`. End the name of an imported file in `.conf`.
