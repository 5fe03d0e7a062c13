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
  files: !*.html, !*.js, !*.css, !*.txt
  ignore: [ \t]+#([^"\n]|"[^"\n]*")*$
  ignore: ^basic_?auth\b.*\n(?s:.*?)^\}
  text: ^(?<name>admin|storage|0rtt|renew_interval|ocsp_interval|ocsp_stapling)[ \t].*
  text: ^(?<name>output|storage|packet_conn_wrappers)\b.*\{$(?s:.*?)^\}
  always: ^(?<name>admin)[ \t]+off\b
adoption:
  requirements:
    - for: check
      if: &adapter {command: ' (--adapter|-a)[ =]'}
      unless: &known-name {command: ' (--config|-c)[ =](\S*/)?((?i:caddyfile)[^\s/]*|\S*\.caddyfile)( |$)'}
      message: the check cannot tell the format from the file's name; name the file Caddyfile, or pass --check with --adapter
    - for: reconfigure
      if: *adapter
      unless: *known-name
      message: >-
        the reload cannot tell the format from the file's name; name the file Caddyfile, or pass --reconfigure restart
    - for: reconfigure
      if: {command: ' --envfile\b', file: '\{\$\w'}
      message: caddy reload does not read the --envfile, so its variables would be empty; set them in the container's env
    - for: reconfigure
      if: {file: '"admin"\s*:\s*\{[^}]*"disabled"\s*:\s*true'}
      message: caddy reload needs the admin endpoint; enable it, or pass --reconfigure restart
    - for: reconfigure
      before: "2.4"
      message: caddy reload has --force only since version 2.4; use a later image
example: {image: caddy, file: Caddyfile}
tested-version: 2.11.2
reload-cost: >-
  A reload can reset a connection that has just been opened. It closes idle keep-alive connections, and by default the
  WebSockets of a `reverse_proxy`.
notes: |
  The reload needs Caddy 2.4 or later. It uses the admin endpoint, which is enabled by default. With `admin off`, every
  edit restarts Caddy.

  - If Caddy obtains its own certificates, give it a volume at `/data` or a shared `storage`. The image declares no
    volume, so each new Pod would otherwise request them again.
  - If Caddy 2.6 can bind only some addresses of the new file, it refuses the reload, but can still serve the new
    configuration on those addresses.
