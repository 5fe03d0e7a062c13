image:
  Entrypoint: [/usr/local/bin/docker-varnish-entrypoint]
  WorkingDir: /etc/varnish
  User: varnish
  ExposedPorts: {80/tcp: {}, 8443/tcp: {}}
replace:
  docker-varnish-entrypoint, varnishd: varnishd, -n, $DATA, -p, timeout_idle=3600
  http=:80: http=127.0.0.1:$PORT
  proxy=:8443: proxy=127.0.0.1:$PORT_2
  ":80/": :$PORT/
  -t 60: -t 60 -n $DATA
backend: nginx
files:
  default.vcl: |
    vcl 4.1;
    backend default { .host = "127.0.0.1"; .port = "$BACKEND_PORT"; }
    include "$FILES/acl.vcl";
    $REQUIRED
    $INSERT
    sub vcl_recv {
      if (req.url == "/") { return (synth(200, "version-1")); }
      if (req.url == "/private" && client.ip !~ admins) { return (synth(403)); }
    }
    sub vcl_backend_response { set beresp.ttl = 1h; }
  acl.vcl: |
    acl admins { "127.0.0.1"; }
probe:
  send: "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: version-\d
edits:
  - {name: response, replace: {version-1: version-2}, expect: reload, shows: version-2}
  - {name: comment, insert: /* unused */, expect: reload}
  - name: ACL
    files: {acl.vcl: 'acl admins { "127.0.0.2"; }'}
    expect: reload
    probe: {send: "GET /private HTTP/1.0\r\n\r\n", match: 'HTTP/1.1 \d+ '}
    shows: " 403 "
  - name: failed initialization
    insert: sub vcl_init { return (fail); }
    expect: refused
    message: Failed initialization
  - {name: typo, insert: typo = 1, expect: rejected, message: typo}
clients:
  request: {send: "GET /$ID HTTP/1.1\r\nHost: localhost\r\n\r\n", match: '\r\n\r\nversion-1'}
  cached: true
