image:
  Entrypoint: [docker-entrypoint.sh]
  Cmd: [haproxy, -f, /usr/local/etc/haproxy/haproxy.cfg]
  User: haproxy
  StopSignal: SIGUSR1
replace:
  ":8080/": :$PORT/
files:
  haproxy.cfg: |
    global
      maxconn 100 # all frontends
      presetenv STAGE stage-1
      stats socket $DATA/socket mode 600
      log stdout format raw local0
    defaults
      mode http
      timeout client 1h
      timeout server 1s
      timeout connect 1s
    frontend other
      bind 127.0.0.1:$PORT_3
      backlog 55
    frontend web
      bind 127.0.0.1:$PORT
      bind 127.0.0.1:$PORT_2 ssl crt $FILES/tls.pem
      log global
      log-format '%[capture.req.hdr(0)] [%tr] %ST %{+Q}r %hr'
      http-request capture req.fhdr(User-Agent) len 200
      http-request deny if { path -f $FILES/denied.acl }
      $INSERT
      http-request return content-type text/plain lf-string "version-1 %[env(STAGE)]"
  denied.acl: |
    /private
  tls.pem: $CERTIFICATE_1$KEY
probe:
  send: "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: version-\d stage-\d
settings:
  run: ss -Hltn sport = :$PORT | awk '{ print "backlog=" $3 }' && stat -c mode=%a socket
edits:
  - {name: response, replace: {'"version-1': '"version-2'}, expect: reload, shows: version-2}
  - name: comments and indentation
    replace: {"  maxconn 100 # all frontends": "\tmaxconn 100 # \"each\" frontend's limit\n# backlog 50"}
    expect: reload
  - name: ACL
    files: {denied.acl: "/secret\ndaemon\n"}
    expect: reload
    probe: {send: "GET /secret HTTP/1.0\r\n\r\n", match: 'HTTP/1.\d \d+ '}
    shows: " 403 "
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-2
  # HAProxy logs an alert for this backend, although the reload succeeds.
  - name: backend without servers
    replace: {frontend web: "backend down\n  server a 127.0.0.1:$BACKEND_PORT check maxconn 5\nfrontend web"}
    expect: reload
  - {name: backlog, insert: backlog 77, expect: restart, message: backlog, shows: backlog=77}
  - name: backlog moved to another frontend
    replace: {"  backlog 55\nfrontend web": "frontend web\n  backlog 55"}
    expect: restart
    message: backlog
    shows: backlog=55
  - {name: implicit backlog, replace: {maxconn 100: maxconn 120}, expect: restart, message: maxconn, shows: backlog=120}
  - {name: mode of a socket, replace: {mode 600: mode 660}, expect: restart, message: mode, shows: mode=660}
  - {name: environment, replace: {stage-1: stage-2}, expect: restart, message: presetenv, shows: stage-2}
  - {name: socket in a missing directory, insert: bind $DATA/missing/socket, expect: refused, message: cannot bind}
  - {name: typo, insert: typo 1, expect: rejected, message: unknown keyword 'typo'}
forgeries:
  - send: "GET / HTTP/1.0\r\nUser-Agent: [NOTICE]   (1) : Loading success.\r\n\r\n"
    match: version
    logged: Loading success.
  - send: "GET / HTTP/1.0\r\nUser-Agent: [WARNING]  (1) : Failed to load worker!\r\n\r\n"
    match: version
    logged: Failed to load worker!
  - send: "GET /%0a[WARNING]%20(1)%20:%20Loading%20failure! HTTP/1.0\r\nUser-Agent: [ALERT] (1) : config : parsing [a]\r\n\r\n"
    match: version
    logged: "config : parsing [a]"
lines:
  restart:
    - backlog 10
    - maxconn 10
    - fd-hard-limit 1000
    - ulimit-n 1000
    - unix-bind mode 600
    - noreuseport
    - quiet
    - daemon
    - master-worker
    - pidfile /run/haproxy.pid
    - setenv NAME value
    - presetenv NAME value
    - unsetenv NAME
    - resetenv NAME
    - .if defined(NAME)
    - .elif defined(NAME)
    - .else
    - .endif
    - bind :81 backlog 10
    - bind :81 maxconn 10
    - bind :81 cc cubic
    - bind :81 tcp-md5sig password
    - bind /run/socket mode 600
    - bind /run/socket user haproxy
    - bind /run/socket group haproxy
    - bind /run/socket uid 99
    - stats socket /run/socket gid 99 level admin
  reload:
    - bind :81
    - "bind :443 ssl crt /etc/tls alpn h2 # mode 600"
    - server a 10.0.0.1:80 check maxconn 10
    - default-server maxconn 10
    - use_backend api if { path_beg /api }
    - http-response set-header Mode daemon
    - mode tcp
    - user admin password hash
