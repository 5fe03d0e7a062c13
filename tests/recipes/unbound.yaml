image: {Entrypoint: [unbound]}
replace:
  0.0.0.0: 127.0.0.1@$PORT
  /var/unbound: $DATA
  -p 53: -p $PORT
# Each instance has a zone that is named after its port, and forwards every other query to the backend.
files:
  unbound.conf: |
    $REQUIRED
    server:
      username: ""
      pidfile: ""
      directory: $DATA
      module-config: iterator
      do-not-query-localhost: no
      local-data: "version. TXT version-1"
      local-zone: "$PORT." redirect
      local-data: "$PORT. 3600 TXT from-backend"
      $INSERT
    forward-zone:
      name: "."
      forward-addr: 127.0.0.1@$BACKEND_PORT
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
backend: unbound
# A query for the TXT record of version.
probe:
  send: &query "\0\x19\0\x01\x01\0\0\x01\0\0\0\0\0\0\x07version\0\0\x10\0\x01"
  match: version-\d
# The other settings are not compared, because get_option also shows values that have not taken effect.
settings:
  run: ss -Hlntu '( sport = :$PORT or sport = :$PORT_2 )' | awk '{ print $1, $5 }' | sort -u
edits:
  - {name: record, replace: {version-1: version-2}, expect: reload, shows: version-2}
  - name: comments and indentation
    replace: {'  chroot: ""': "# port: 54\n\tchroot: \"\"  # interface: ::0"}
    expect: reload
  - name: ACL
    insert: "access-control: 127.0.0.0/8 refuse"
    expect: reload
    probe: {run: "dig -p $PORT @127.0.0.1 version TXT | grep -o 'status: [A-Z]*'"}
    shows: REFUSED
  - name: interface
    insert: "interface: 127.0.0.1@$PORT_2"
    expect: restart
    message: interface
    probe: {port: $PORT_2, send: *query, match: version-\d}
    shows: udp 127.0.0.1:$PORT_2
  - name: TLS
    insert: &tls |
      interface: 127.0.0.1@$PORT_2
      tls-port: $PORT_2
      tls-service-pem: $FILES/tls.crt
      tls-service-key: $FILES/tls.key
    expect: restart
    message: interface
    probe: &subject {run: "openssl s_client -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-1
  # This version keeps its certificate in a reload.
  - name: certificate
    after: TLS
    insert: *tls
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: restart
    message: tls-service-pem
    probe: *subject
    shows: version-2
  - {name: wrong interface, insert: "interface: 192.0.2.1@$PORT_2", expect: failed, message: could not open ports}
  - name: typo
    insert: "typo: 1"
    expect: rejected
    message: unknown keyword 'typo'
    # unbound-control reads the same file, and fails before it contacts Unbound.
    without-check: the reload failed with status 1
  - name: invalid record
    insert: 'local-data: "a. A x"'
    expect: rejected
    message: Bad local-data RR
    without-check: Could not set up local zones
# Each client queries its own name in the backend's zone.
clients:
  request:
    send: "\0\x1d\0\x01\x01\0\0\x01\0\0\0\0\0\0\x05000$ID\x05$BACKEND_PORT\0\0\x10\0\x01"
    match: from-backend
  reconnect: true
  cached: true
lines:
  restart:
    - 'username: other'
    - 'chroot: /a'
    - 'directory: /a'
    - 'pidfile: /a'
    - 'do-daemonize: no'
    - 'use-systemd: yes'
    - 'use-syslog: yes'
    - 'logfile: /a'
    - 'num-threads: 2'
    - 'module-config: "validator iterator"'
    - 'python-script: /a'
    - 'dynlib-file: /a'
    - 'name-v4: a'
    - 'name-v6: a'
    - 'include: /a'
    - 'include-toplevel: /a'
    - 'port: 54'
    - 'interface: ::0'
    - 'interface-automatic: yes'
    - 'interface-action: lo refuse'
    - 'ip-address: ::0'
    - 'ip-transparent: yes'
    - 'ip-freebind: yes'
    - 'ip-dscp: 1'
    - 'so-rcvbuf: 1m'
    - 'so-reuseport: no'
    - 'do-ip4: no'
    - 'do-ip6: no'
    - 'do-udp: no'
    - 'do-tcp: no'
    - 'incoming-num-tcp: 0'
    - 'sock-queue-timeout: 1'
    - 'tcp-mss: 1200'
    - 'proxy-protocol-port: 54'
    - 'wait-limit-netblock: 10.0.0.0/8 1'
    - 'wait-limit-cookie-netblock: 10.0.0.0/8 1'
    - 'tls-port: 853'
    - 'ssl-port: 853'
    - 'tls-service-key: /a'
    - 'tls-service-pem: /a'
    - 'tls-cert-bundle: /a'
    - 'tls-system-cert: yes'
    - 'tls-win-cert: yes'
    - 'tls-ciphers: a'
    - 'tls-ciphersuites: a'
    - 'tls-protocols: a'
    - 'tls-use-sni: no'
    - 'tls-session-ticket-keys: /a'
    - 'tls-additional-port: 854'
    - 'additional-tls-port: 854'
    - 'https-port: 443'
    - 'quic-port: 853'
    - 'http-nodelay: no'
    - 'http-notls-downstream: yes'
    - 'dnscrypt-enable: yes'
    - 'control-enable: no'
    - 'control-interface: ::1'
    - 'control-port: 8954'
    - 'control-use-cert: no'
    - 'server-key-file: /a'
    - 'server-cert-file: /a'
    - 'rpz-action-override: drop'
    - 'tags: "a"'
    - 'primary: 192.0.2.1'
    - 'master: 192.0.2.1'
    - 'url: https://example.com/'
    - "rpz:\nname: a"
    - 'server: verbosity: 2 port: 54'
    - "port:\n54"
  reload:
    - 'verbosity: 2'
    - 'access-control: 10.0.0.0/8 allow'
    - 'local-zone: "example." static'
    - 'local-data: "example. A 192.0.2.1"'
    - 'cache-max-ttl: 60'
    - 'msg-cache-size: 8m'
    - 'prefetch: yes'
    - 'forward-addr: 192.0.2.1@853#dns.example'
    - 'forward-tls-upstream: yes'
    - 'outgoing-interface: 192.0.2.1'
    - 'outgoing-port-avoid: 1000'
    - 'verbosity: 2 # port: 54'
