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
example: {image: "nats:alpine", file: nats-server.conf}
tested-version: 2.9.10
reload-cost: >-
  Clients stay connected. During five reloads, each of 30 subscribers got all 1,900 messages. However, NATS 2.9 can drop a
  message for a new subscriber at that moment, or skip a subject mapping.
notes: |
  The project runs a single server, because servers share messages only in a cluster. The image declares no volume. If
  you enable JetStream, add a claim for its `store_dir` to the StatefulSet. Do not set `log_file` or `syslog`, because
  kubesup reads the result of a reload from stderr.
