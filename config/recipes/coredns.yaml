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
# "Restart failed" is not in the pattern. Before 1.15, the reload plugin logs it up to 45 seconds after a good reload.
reconfigure-error: '^\[(ERROR\] (SIGUSR1|Failed to start metrics handler): |PANIC\] Restart: |WARNING\] plugin/file: Failed to open "open )'
# A reload hides the error if ready cannot open its port, and does not start the certificate management of acme again.
restart-if-changed: |
  files: {{name}}, *.conf, *.server, *.override
  ignore: [ \t]*#.*
  text: (^|\{[ \t]*)(?<name>proxyproto|pprof|ready)([ \t]+[^{}\n]*(\{[^}]*\})?|$)
  settings: runtime_metrics
  always: ^(?<name>acme)[ \t]+[^{\s]
adoption:
  requirements:
    - for: reconfigure-confirm
      before: 1.9.4
      if: {file: '\blameduck +(\d\d+s|\d+m\b)'}
      message: before version 1.9.4, a reload waits for the whole lameduck period; set it to 5s, or use a later image
example: {image: coredns/coredns, file: Corefile}
tested-version: 1.15.0
reload-cost: A reload empties the cache, and closes the open TCP connections, which can fail a query over TCP.
notes: |
  CoreDNS has no command that tests a file. It rejects an invalid file during the reload, and keeps the previous
  configuration.

  The `reload` plugin is unnecessary. Before version 1.15, it logs a harmless `Restart failed` after each edit.

  For a zone file, add a flag such as `--file db.example`, and refer to the file as `/etc/coredns/db.example`. End the
  name of an imported file in `.conf`.
