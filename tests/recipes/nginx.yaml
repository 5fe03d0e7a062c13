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
    server { listen 127.0.0.1:$PORT rcvbuf=16k; expires 1h; return 200 version-1; }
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
  - {name: comment, insert: "# lock_file other;", expect: reload}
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
  - {name: socket option, replace: {" rcvbuf=16k": ""}, expect: restart, message: rcvbuf}
  - {name: key of a zone, replace: {$binary_remote_addr: $server_name}, expect: refused, message: previously it used}
  - {name: typo, insert: typo 1;, expect: rejected, message: unknown directive "typo"}
lines:
  restart:
    - daemon off;
    - server { listen [::]:80 ipv6only=off; }
  reload:
    - gzip on;
    - server { listen 81; return 200 "no lock_file here"; }
