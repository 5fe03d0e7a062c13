image:
  Entrypoint: [/coredns]
  User: "65532:65532"
  ExposedPorts: {53/tcp: {}, 53/udp: {}}
replace:
  /coredns: coredns
  ":53": :$PORT
files:
  Corefile: |
    .:$PORT {
      bind 127.0.0.1
      log
      file $FILES/db.version version.
      prometheus 127.0.0.1:$PORT_3 {
        runtime_metrics
      }
      $INSERT
    }
    tls://.:$PORT_2 {
      bind 127.0.0.1
      tls $FILES/tls.crt $FILES/tls.key
      whoami
    }
  db.version: |
    version. 60 SOA a. b. 1 60 60 60 60
    version. 60 TXT version-1
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
# A query for the TXT record of version.
probe:
  send: "\0\x19\0\x01\x01\0\0\x01\0\0\0\0\0\0\x07version\0\0\x10\0\x01"
  match: version-\d
settings:
  run: curl -sf --noproxy '*' 127.0.0.1:$PORT_3/metrics | grep -E '^(coredns_plugin_enabled|# TYPE go_)'
edits:
  - {name: record, replace: {TXT version-1: "TXT version-2\nacme 60 TXT a\nready 60 TXT a"}, expect: reload, shows: version-2}
  - name: comments and indentation
    replace: {runtime_metrics: "# pprof\n\truntime_metrics # proxyproto"}
    expect: reload
  - {name: plugin, insert: cache 30, expect: reload, shows: name="cache"}
  - name: ACL
    insert: "acl {\nblock net 127.0.0.0/8\n}"
    expect: reload
    probe: {run: "dig -p $PORT @127.0.0.1 version TXT | grep -o 'status: [A-Z]*'"}
    shows: REFUSED
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-2
  - {name: removed option, replace: {runtime_metrics: ""}, expect: restart, message: runtime_metrics}
  - {name: typo, insert: typo 1, expect: refused, message: Unknown directive 'typo'}
  - {name: invalid zone, replace: {60 TXT: x y}, expect: refused, message: failed to parse file}
  - {name: missing zone, insert: file $DATA/missing other., expect: refused, message: no such file or directory}
  - name: wrong address for metrics
    replace: {prometheus 127.0.0.1: prometheus 192.0.2.1}
    expect: refused
    message: Failed to start metrics handler
# The query log has this name.
forgeries:
  - send: "\0\x2c\0\x01\x01\0\0\x01\0\0\0\0\0\0\x1a\n[INFO] Reloading complete\0\0\x10\0\x01"
    match: complete
    logged: complete.
lines:
  restart:
    - proxyproto
    - "proxyproto {\nallow 10.0.0.0/8\n}"
    - 'pprof :6053'
    - ready
    - 'ready :8182'
    - "tls {\nacme dns.example\n}"
  reload:
    - forward . 192.0.2.1
    - 'health :8080'
    - "acl {\nallow net 10.0.0.0/8\n}"
    - 'acme.example {'
    - 'pprof.example {'
    - 'errors # pprof'
