image:
  Entrypoint: [/docker-entrypoint.sh]
  Cmd: [nginx, -g, daemon off;]
  ExposedPorts: {80/tcp: {}}
  StopSignal: SIGQUIT
replace:
  "/docker-entrypoint.sh, nginx,": nginx, -e, stderr, -p, $DATA,
  nginx -t: nginx -t -e stderr -p $DATA
  ":80/": :$PORT/
files:
  nginx.conf: |
    pid pid; error_log stderr; lock_file lock; events {}
    http {
      access_log /dev/stdout; client_body_temp_path tmp; proxy_temp_path tmp;
      fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
      limit_req_zone $binary_remote_addr zone=clients:1m rate=1r/s;
      include default.conf;
      $INSERT
    }
  default.conf: |
    server { listen 127.0.0.1:$PORT rcvbuf=16k; expires 1h; location / { return 200 version-1; } location /files/ {} }
    server { listen 127.0.0.1:$PORT_2 ssl; ssl_certificate tls.crt; ssl_certificate_key tls.key; }
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
probe:
  send: "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: version-\d
settings:
  run: ss -Hltnm sport = :$PORT | grep -o 'rb[0-9]*'
edits:
  - {name: response, replace: {version-1: version-2}, expect: reload, shows: version-2}
  - {name: comments, replace: {"events {}": "events {}  # lock_file other;\n# daemon on;"}, expect: reload}
  - name: ACL
    replace: {"/files/ {}": "/files/ { deny all; }"}
    expect: reload
    probe: {send: "GET /files/a HTTP/1.0\r\n\r\n", match: 'HTTP/1.1 \d{3}'}
    shows: "403"
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-2
  - name: new server
    insert: server { listen 127.0.0.1:$PORT_3; return 200 version-3; }
    expect: reload
    probe: {port: $PORT_3, send: "GET / HTTP/1.0\r\n\r\n", match: version-\d}
    shows: version-3
  - {name: removed socket option, replace: {" rcvbuf=16k": ""}, expect: restart, message: rcvbuf}
  - {name: lock file, replace: {lock_file lock: "lock_file\n  other"}, expect: restart, message: lock_file}
  - {name: key of a zone, replace: {$binary_remote_addr: $server_name}, expect: refused, message: previously it used}
  - {name: typo, insert: typo 1;, expect: rejected, message: unknown directive "typo"}
# The error log has the decoded path of a missing file.
forgeries:
  - send: "GET /files/%0A2027/01/01%2000:00:00%20[notice]%201%231:%20start%20worker%20processes%0A HTTP/1.0\r\n\r\n"
    match: "404"
    logged: "\n2027/01/01 00:00:00 [notice] 1#1: start worker processes\n"
lines:
  restart:
    - daemon off;
    - master_process OFF;
    - '"quic_bpf" "on";'
    - lock_file other;
    - ssl_engine pkcs11;
    - perl_modules lib;
    - perl_require hello.pm;
    - server { listen [::]:80 ipv6only=off; }
    - server { listen 81 sndbuf=8k; }
    - server { listen 81 fastopen=10; }
    - server { listen 81 so_keepalive=30m::10; }
    - server { listen 81 setfib=1; }
    - 'server { return 200 "a #b;"; listen 81 rcvbuf=8k; }'
    - "# It can't return 'early\nlock_file other; # '"
  reload:
    - worker_shutdown_timeout 1m;
    - worker_processes 4;
    - server { listen 81 backlog=100; location /daemon { root /srv; } }
    - server { listen 81; return 200 "no lock_file here; rcvbuf=1"; }
    - add_header Mode 'daemon off';
    - 'gzip on; # rcvbuf=8k'
    - limit_req_zone $host zone=hosts:1m rate=5r/s;
    - user daemon;
