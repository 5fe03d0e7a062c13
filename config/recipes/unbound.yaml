title: Unbound
summary: It reloads, and keeps its cache.
images: [klutchell/unbound]
files:
  unbound.conf: /etc/unbound/unbound.conf
  "*": /etc/unbound/
ports: [53, 53/udp]
command: [unbound, -d, -c, "{{file}}"]
health-check: exec:drill -p {{port}} localhost @127.0.0.1
check: unbound-checkconf {{file}}
reconfigure: exec:unbound-control -c {{file}} reload_keep_cache
# unbound-control succeeds before Unbound reads the file.
reconfigure-confirm: 'line:^(\[\d+\]|\w{3} [ \d]\d [\d:]{8}|\d{4}-\S+) [^\s\[]+\[\d+:[0-9a-f]+\] info: start of service \(unbound '
reconfigure-error: '^(\S+:\d+: error: |(\[\d+\]|\w{3} [ \d]\d [\d:]{8}|\d{4}-\S+) [^\s\[]+\[\d+:[0-9a-f]+\] (fatal error: |warning: Continuing with default config))'
# These are text rules, because a line can have several settings, and a value can be on the next line.
restart-if-changed: |
  ignore: [ \t]+#.*
  text: (^|[ \t])(?<name>username|chroot|directory|pidfile|do-daemonize|use-systemd|use-syslog|logfile|num-threads|module-config|python-script|dynlib-file|name-v[46]|include|include-toplevel):\s*.*
  text: (^|[ \t])(?<name>port|interface[a-z-]*|ip-(address|transparent|freebind|dscp)|so-[a-z]+|do-(ip4|ip6|udp|tcp)|incoming-num-tcp|sock-queue-timeout|tcp-mss|proxy-protocol-port|wait-limit(-cookie)?-netblock):\s*.*
  text: (^|[ \t])(?<name>(tls|ssl)-(port|service-key|service-pem|cert-bundle|system-cert|win-cert|ciphers|ciphersuites|protocols|use-sni|session-ticket-keys|additional-ports?)|additional-(tls|ssl)-port|(https|quic)-port|http-(nodelay|notls-downstream)|dnscrypt-[a-z-]+):\s*.*
  text: (^|[ \t])(?<name>control-(enable|interface|port|use-cert)|server-(key|cert)-file|rpz|rpz-[a-z-]+|tags|primary|master|url):\s*.*
# A reload of these versions keeps the old certificate.
older-versions:
  before: "1.25"
  restart-if-changed: 'always: (^|[ \t])(?<name>(tls|ssl)-service-pem):'
required-lines: |
  server:
    interface: 0.0.0.0
    chroot: ""
    logfile: ""
  remote-control:
    control-enable: yes
    control-interface: /var/unbound/control.sock
adoption:
  requirements:
    - for: reconfigure
      unless: {file: '\bcontrol-enable:\s*"?yes'}
      message: >-
        the reload needs the remote control; add a remote-control section with control-enable: yes and control-interface:
        /var/unbound/control.sock
    # The image's default is /var/unbound.
    - for: reconfigure
      unless: {file: '\bchroot:\s*""'}
      message: 'Unbound cannot read the live files from inside its chroot; set chroot: "" in the server section'
    - for: reconfigure
      before: 1.17.1
      message: unbound-control has reload_keep_cache only since version 1.17.1; use a later image
    # The default is syslog, and a second -d keeps the log on stderr.
    - for: reconfigure-confirm
      unless: {command: &stderr ' -(dd|d (.* )?-d)\b', file: '\b(logfile:|use-syslog:\s*"?no)'}
      message: 'Unbound confirms a reload in its log, which goes to syslog; set logfile: "" in the server section'
    - for: reconfigure-confirm
      if: {file: '\blogfile:\s*"?[^"\s]'}
      unless: {command: *stderr, file: '\blogfile:\s*"?/dev/std(out|err)\b'}
      message: 'Unbound confirms a reload in its log, which goes to a file; set logfile: ""'
example: {image: klutchell/unbound, file: unbound.conf}
tested-version: 1.17.1
reload-cost: A reload briefly delays queries. It closes the open TCP connections, which can fail a query over TCP.
notes: |
  Also add an `access-control` line for your clients. To run one resolver on each node, see
  [Run a node agent](../how-to/run-a-node-agent.md).

  The reload needs Unbound 1.17.1 or later. It keeps the cache unless you change the size of a cache, so a new forwarder
  affects a cached name only after its TTL.

  A reload applies a renewed TLS certificate only with Unbound 1.25 or later. Unless the image's tag shows such a
  version, as `klutchell/unbound:1.26.0` does, the recipe adds an `always:` rule to `restart-if-changed`. Every change
  then restarts an Unbound that has a `tls-service-pem`. The recipe cannot tell the version of an image from another
  repository, so delete the rule yourself if that image is recent enough.

  The health check does not depend on another DNS server, so it does not notice a wrong forwarder.
