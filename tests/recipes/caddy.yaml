image:
  Cmd: [caddy, run, --config, /etc/caddy/Caddyfile, --adapter, caddyfile]
  ExposedPorts: {80/tcp: {}, 443/tcp: {}, 443/udp: {}, 2019/tcp: {}}
replace:
  ":80/": :$PORT/
files:
  Caddyfile: |
    {
      admin unix/$DATA/admin-1 # for the reload
      auto_https disable_redirects
      default_bind 127.0.0.1
    }
    :$PORT {
      log {
        output file $DATA/log {
          roll_size 10MiB
        }
      }
      basic_auth /private {
        admin $2a$04$QDhns5uQ.EWVHMJJiYPoJOEVC/udcGOGjRo59ZK.Ch.i9J6CGPmx6
      }
      $INSERT
      respond version-1
    }
    https://localhost:$PORT_2 {
      tls $FILES/tls.crt $FILES/tls.key
    }
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
probe:
  send: "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: version-\d
edits:
  - {name: response, replace: {respond version-1: respond version-2}, expect: reload, shows: version-2}
  - name: comments and indentation
    replace: {"# for the reload": "# other\n# admin off", "      roll_size 10MiB": "\troll_size 10MiB # each"}
    expect: reload
  # The new password is "secret".
  - name: password of the user admin
    replace:
      $2a$04$QDhns5uQ.EWVHMJJiYPoJOEVC/udcGOGjRo59ZK.Ch.i9J6CGPmx6: $2a$04$BxIQSr1OA25QPVHJY9Ufee/LVNEq/XLEwIRAe6zWjTWD3ZnBKXmpK
    expect: reload
    probe: {send: "GET /private HTTP/1.0\r\nAuthorization: Basic YWRtaW46c2VjcmV0\r\n\r\n", match: 'HTTP/1.\d \d+ '}
    shows: " 200 "
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -servername localhost -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-2
  - {name: option of a log file, replace: {10MiB: 20MiB}, expect: restart, message: output}
  - name: admin address
    replace: {admin-1: admin-2}
    expect: restart
    message: admin
    probe: {run: "ss -Hlx src $DATA/admin-2 | grep -o admin-2"}
    shows: admin-2
  - {name: no admin endpoint, replace: {unix/$DATA/admin-1: "off"}, expect: restart, message: admin}
  - name: socket in a missing directory
    insert: bind unix/$DATA/missing/socket
    expect: refused
    message: no such file or directory
  - {name: typo, insert: typo 1, expect: rejected, message: "unrecognized directive: typo"}
lines:
  restart:
    - admin localhost:2020
    - storage file_system /data
    - "storage file_system {\n  root /data\n}"
    - 0rtt off
    - renew_interval 1m
    - ocsp_interval 1m
    - ocsp_stapling off
    - "packet_conn_wrappers {\n  wrapper\n}"
    - "output net logs:514 {\n  soft_start\n}"
  reload:
    - reverse_proxy /admin admin:80
    - "reverse_proxy api:80 {\n  transport http {\n    dial_timeout 1s\n  }\n}"
    - header Storage admin
    - output stdout
    - "basicauth {\n  admin {$HASH}\n}"
