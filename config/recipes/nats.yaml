title: NATS
summary: It reloads, and its clients stay connected.
images: [nats]
files:
  nats-server.conf: /etc/nats/nats-server.conf
  "*": /etc/nats/
kind: statefulset
replicas: 1
ports: [4222]
# The Alpine and scratch images have different default paths.
command: [nats-server, -c, "{{file}}"]
health-check: tcp://pod-ip:{{port}}
check: nats-server -t -c {{file}}
reconfigure: signal:HUP
reconfigure-confirm: 'line:^\[\d+\] (\d{4}/\d\d/\d\d [\d:.]+ )?\[INF\] Reloaded server configuration\b'
reconfigure-error: '^\[\d+\] (\d{4}/\d\d/\d\d [\d:.]+ )?(\[ERR\] Failed to reload server configuration|\[WRN\] Can.t start JetStream): '
# NATS rejects a reload that changes a setting that it cannot apply, so an omission here fails an edit visibly.
restart-if-changed: |
  files: {{name}}, *.conf, *.json
  ignore: [ \t]+(#|//).*
  ignore: (?i)^"?accounts"?\s*[:=]?\s*\{([^{}]|\{([^{}]|\{([^{}]|\{([^{}]|\{[^{}]*\})*\})*\})*\})*\}
  settings: listen, host, net, port, server_name, http, https, http_port, https_port, monitor_port, http_base_path, prof_port, proxy_protocol, allow_non_tls, verify_and_map, connection_rate_limit
  settings: max_subscriptions, max_subs, max_sub_tokens, max_subscription_tokens, max_pending, max_control_line, max_closed_clients, write_deadline, write_timeout, disable_sublist_cache, no_sublist_cache, no_header_support, lame_duck_*, logfile_size_limit, log_size_limit, logfile_max_num, log_max_num
  settings: operator, trusted, trusted_keys, system, system_account, no_system_account, no_system, no_sys_acc, no_auth_user, default_js_domain, store_dir, max_mem*, max_file*
  text: (?i)^"?(?<name>cluster|gateway|leafnodes|leaf|websocket|ws|mqtt|jetstream|resolver|auth_callout)"?(\s*[:=]?\s*\{([^{}]|\{([^{}]|\{[^{}]*\})*\})*\}|[ \t:=].*)
adoption:
  requirements:
    - for: reconfigure
      unless: {command: ' --?(c|config)[ =]'}
      message: NATS reloads only a file that the command names; add the flag -c {{file}}
    # A reload replaces the values of the flags in the next seven entries with those of the file.
    - for: reconfigure
      if: {command: '(nats-server|entrypoint\.sh)( [^;&|]*)? --?(n|name|server_name)[ =]'}
      unless: {file: '(?i)^"?server_name\b'}
      message: NATS refuses every reload if only a flag names the server; set server_name in the file instead
    - for: reconfigure
      if: {command: ' --?cluster_name[ =]', file: '(?i)^"?jetstream\b'}
      unless: {file: '(?i)^"?cluster\b[^}]*\bname\b'}
      message: with JetStream, NATS refuses every reload if only a flag names the cluster; set name in a cluster block
    - for: reconfigure
      if: {command: ' --?(js|jetstream)\b.* --?cluster_name[ =]| --?cluster_name[ =].* --?(js|jetstream)\b'}
      unless: {file: '(?i)^"?(jetstream\b|cluster\b[^}]*\bname\b)'}
      message: with the flag -js, NATS refuses every reload if only a flag names the cluster; set name in a cluster block
    - for: reconfigure
      if: {command: ' --?tlscert[ =]'}
      unless: {file: '(?i)^"?tls\b'}
      message: a reload cannot keep TLS if only flags configure it; use a tls block in the file instead
    - for: reconfigure
      before: 2.10.28
      if: {command: ' --?(js|jetstream)(=true)?( |$)'}
      unless: {file: '(?i)^"?jetstream\b'}
      message: before version 2.10.28, a reload stops JetStream if only a flag enables it; add a jetstream block to the file
    - for: reconfigure
      before: 2.10.28
      if: {command: ' --?(sd|store_dir)[ =]'}
      unless: {file: '(?i)\bstore_?dir\b'}
      message: before version 2.10.28, the flag --store_dir fails every reload; set store_dir in the file instead
    - for: reconfigure
      before: "2.10"
      if: {command: ' --?cluster(_listen)?[ =]'}
      message: before version 2.10, the flag --cluster fails every reload; use a cluster block in the file instead
    - for: reconfigure-confirm
      if: {command: '(nats-server|entrypoint\.sh)( [^;&|]*)? --?(l|log|s|syslog|r|remote_syslog)([ =]|$)'}
      unless: {command: ' --?(l|log)[ =]/dev/std(out|err)\b'}
      message: NATS confirms a reload in its log, which a flag redirects; remove --log or --syslog from the command
    - for: reconfigure-confirm
      if: {file: '(?i)^"?(log_?file|remote_syslog|syslog"?[ \t:=]+(true|on|yes))\b'}
      unless: {file: '(?i)^"?log_?file\W+/dev/std(out|err)\b'}
      message: NATS confirms a reload in its log, which the file redirects; remove log_file, syslog or remote_syslog
example: {image: "nats:alpine", file: nats-server.conf}
tested-version: 2.9.10
reload-cost: >-
  Clients stay connected. During the reload, NATS 2.9 can drop a message for a new subscriber, or skip a subject
  mapping.
notes: |
  The project runs a single server, because servers share messages only in a cluster. The image declares no volume. If
  you enable JetStream, add a claim for its `store_dir` to the StatefulSet. Do not set `log_file` or `syslog`, because
  kubesup reads the result of a reload from stderr.

  Configure the server's name, its cluster, JetStream and TLS in the file, and not with flags. A reload replaces the
  values of those flags with the file's.
