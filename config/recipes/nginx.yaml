title: nginx
summary: It reloads, and finishes the requests in progress.
images: [nginx, nginxinc/nginx-unprivileged, nginx/nginx-unprivileged]
files:
  nginx.conf: /etc/nginx/nginx.conf
  "*.conf": /etc/nginx/conf.d/
chart-command: [/docker-entrypoint.sh, nginx, -c, "{{file}}", -g, daemon off;]
health-check: http://pod-ip:{{port}}/
check: nginx -t -c {{file}}
reconfigure: signal:HUP
# nginx logs a URL's path without escaping it, so a client could forge a line for a confirmation or an error.
reconfigure-confirm: workers
# A line can have several directives, so the rules match single directives and parameters.
restart-if-changed: |
  ignore: [ \t]#[^"'\n]*$
  ignore: \b(return|add_header)[ \t]("([^"\\\n]|\\.)*"|'([^'\\\n]|\\.)*'|[^;"'\n])*;
  text: \b(?<name>daemon|master_process|quic_bpf)["']?\s+["']?(?i:on|off)\b
  text: \b(?<name>lock_file|ssl_engine|perl_modules|perl_require)["']?\s[^;{}]*;
  text: \b(?<name>ipv6only|rcvbuf|sndbuf|fastopen|so_keepalive|setfib)=[^\s;]*
stop-signal: QUIT
adoption:
  requirements:
    - for: reconfigure-confirm
      if: {file: &no-master '\bmaster_process\s+off\b'}
      message: with master_process off, no new worker confirms a reload; remove that directive from the file
    - for: reconfigure-confirm
      if: {command: *no-master}
      message: with master_process off, no new worker confirms a reload; remove that directive from the command
    - for: check
      if: {command: 'nginx(-debug)?( [^;&|]*)? (-p |-g (.*; ?)?(pid|load_module|include) |-g .*; -p )'}
      message: >-
        the check lacks the command's -p, or the pid, load_module or include in its -g; pass --check with nginx -t and the
        same flags
example: {image: nginx, file: default.conf}
tested-version: "1.31"
reload-cost: No request fails. The old workers close their idle keep-alive connections.
notes: |
  On `SIGHUP`, nginx starts new workers, which confirm the reload. The old workers keep serving their downloads and
  WebSockets, and keep their memory until those end. To limit that time, set `worker_shutdown_timeout` at the top level
  of `nginx.conf`.

  nginx refuses a reload that changes the key of a `limit_req_zone` or `limit_conn_zone`, or the path or `levels` of a
  cache. Give the zone a new name in the same edit.

  The image expands the files in `/etc/nginx/templates` only at startup, so do not put a live file there.
