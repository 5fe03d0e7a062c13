title: Caddy
summary: It reloads, and finishes the requests in progress.
images: [caddy]
files:
  Caddyfile: /etc/caddy/Caddyfile
  "*": /etc/caddy/
ports: [80]
chart-command: [caddy, run, --config, "{{file}}"]
health-check: http://pod-ip:{{port}}/
check: caddy validate --config {{file}}
# The command fails if Caddy refuses the file. Without --force, Caddy skips a reload that changes only a certificate.
reconfigure: exec:caddy reload --force --config {{file}}
# A reload keeps the log writers, the QUIC listeners and the certificate cache. `caddy reload` connects to the admin
# address of the new file. A user of `basic_auth` can also be named `admin`.
restart-if-changed: |
  ignore: (^|[ \t]+)#([^"\n]|"[^"\n]*")*$
  ignore: ^basic_?auth\b.*\n(?s:.*?)^\}
  text: ^(?<name>admin|0rtt|renew_interval|ocsp_interval|ocsp_stapling)[ \t].*
  text: ^(?<name>output|storage|packet_conn_wrappers)\b.*\{$(?s:.*?)^\}
  text: ^(?<name>storage)[ \t].*[^{\n]$
  always: ^(?<name>admin)[ \t]+off\b
example: {image: caddy, file: Caddyfile}
tested-version: "2.6"
reload-cost: No request fails.
notes: |
  The reload uses Caddy's admin endpoint, which is enabled by default. With `admin off`, every edit restarts Caddy.
