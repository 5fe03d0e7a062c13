title: HAProxy
summary: It reloads, and finishes the requests in progress.
images: [haproxy, haproxytech/haproxy-alpine, haproxytech/haproxy-debian, haproxytech/haproxy-ubuntu]
files:
  haproxy.cfg: /usr/local/etc/haproxy/haproxy.cfg
  "*": /usr/local/etc/haproxy/
ports: [8080]
# The reload needs master-worker mode. The entrypoints add these flags, but their paths differ between the images.
chart-command: [haproxy, -W, -db, -f, "{{file}}"]
health-check: http://pod-ip:{{port}}/
check: haproxy -c -f {{file}}
reconfigure: signal:USR2
reconfigure-confirm: 'line:^\[NOTICE\] +\(\d+\) : Loading success\.$'
# Not every alert is a failed reload: HAProxy also uses that level for a backend without servers.
reconfigure-error: '^\[(ALERT|WARNING)\] +\(\d+\) : (config : parsing \[[^"]*|Binding \[[^"]*: cannot bind [^"]*|Loading failure!|Failed to load worker[^"]*)$'
# The new worker inherits the sockets with their options, and before 3.1 the environment. Without `backlog`, the
# `maxconn` of a frontend or of `global` is the socket's backlog. `.if` can turn any of these settings on or off.
restart-if-changed: |
  files: {{name}}, *.cfg
  ignore: [ \t]+#([^"\n]|"[^"\n]*")*$
  section: ^(global|defaults|frontend|listen|backend|peers|log-forward)([ \t].*)?$
  settings: backlog, maxconn, fd-hard-limit, ulimit-n, unix-bind, noreuseport, quiet, daemon, master-worker, pidfile
  settings: setenv, presetenv, unsetenv, resetenv, .if, .elif, .else, .endif
  text: ^(bind|stats[ \t]+socket)[ \t].*[ \t](?<name>backlog|maxconn|mode|user|group|uid|gid|cc|tcp-md5sig)[ \t]+\S+
stop-signal: USR1
adoption:
  requirements:
    # The entrypoints add -W -db if their first argument is haproxy or a flag.
    - for: reconfigure
      unless: {command: ' -Ws?( |$)|docker-entrypoint\.sh (haproxy |-)', file: '^master-worker\b'}
      message: HAProxy reloads only in master-worker mode; add the flags -W -db to the command
    - for: reconfigure-confirm
      if: {file: '^quiet$'}
      unless: {command: ' -(db|d|V)( |$)|docker-entrypoint\.sh (haproxy |-)'}
      message: the setting quiet hides the confirmation of a reload; remove it, or add the flag -db to the command
    - for: reconfigure-confirm
      if: {command: '(haproxy|entrypoint\.sh)( [^;&|]*)? -q( [^;&|]*)?$'}
      unless: {command: ' -V( |$)'}
      message: the flag -q hides the confirmation of a reload; remove it from the command
    - for: reconfigure-confirm
      before: "2.5"
      message: HAProxy confirms a reload only since version 2.5; use a later image
    # A path without an extension, or with .d, is usually a directory.
    - for: check
      if: {command: '(haproxy|entrypoint\.sh)( [^;&|]*)? -f (\S+ ([^;&|]* )?(-f|--) |(\S*/)?([\w-]*|\S+\.d)( |$))'}
      message: >-
        the check tests one file, but the command loads several files or a directory; pass --check with haproxy -c and the
        same -f flags
example: {image: haproxy, file: haproxy.cfg}
tested-version: "2.6"
reload-cost: >-
  No request fails, but idle keep-alive connections are closed. If HAProxy cannot bind a new address, it briefly stops
  accepting connections before it refuses the reload.
notes: |
  On `SIGUSR2`, HAProxy starts a new worker, and the old worker keeps its sessions and its memory until they end. To
  limit that time, set `hard-stop-after`.

  - If your own command runs HAProxy without the image's entrypoint, add the flags `-W -db`.
  - The confirmation needs HAProxy 2.5 or later. Do not pass `-q`, which hides it. `-db` overrides `quiet` and `daemon`
    in the file.
  - The `maxconn` of a `server` needs no restart.
