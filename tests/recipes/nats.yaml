image:
  Entrypoint: [docker-entrypoint.sh]
  Cmd: [nats-server, --config, /etc/nats/nats-server.conf]
  ExposedPorts: {4222/tcp: {}, 6222/tcp: {}, 8222/tcp: {}}
replace:
  ":4222": :$PORT
files:
  nats-server.conf: |
    listen: 127.0.0.1:$PORT
    http: 127.0.0.1:$PORT_3
    client_advertise: "version-1:4222"
    max_subscriptions: 100
    accounts {
      APP { users: [{user: alice, password: secret}] }
    }
    websocket {
      listen: 127.0.0.1:$PORT_2
      tls { cert_file: "$FILES/tls.crt", key_file: "$FILES/tls.key" }
    }
    $INSERT
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
# The server sends its address to each new client.
probe: {send: "CONNECT {\"user\":\"alice\",\"pass\":\"secret\"}\r\n", match: version-\d}
settings:
  run: >-
    curl -sf --noproxy '*' 127.0.0.1:$PORT_3/varz |
    grep -oE '"(max_(connections|subscriptions|payload|pending|control_line)|ping_\w+|write_deadline|compression)": ?\w+'
edits:
  - {name: address, replace: {version-1: version-2}, expect: reload, shows: version-2}
  - name: comments and indentation
    replace: {"max_subscriptions: 100": "# port: 1\n  max_subscriptions: 100 // limit", "websocket {": "websocket { # a"}
    expect: reload
  - {name: payload, insert: "max_payload: 2048", expect: reload, shows: "2048"}
  - name: account
    replace: {"accounts {": "accounts {\nOTHER { users: [{user: bob, password: secret}], limits: {max_subs: 5} }"}
    expect: reload
    probe: {send: "CONNECT {\"user\":\"bob\",\"pass\":\"secret\"}\r\nPING\r\n", match: PONG|Violation}
    shows: PONG
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-2
  - name: limit
    replace: {"max_subscriptions: 100": "max_subscriptions: 777"}
    expect: restart
    message: max_subscriptions
    shows: "777"
  - name: option in a block
    replace: {"websocket {": "websocket {\ncompression: true"}
    expect: restart
    message: websocket
    shows: compression
  - {name: typo, insert: "typo: 1", expect: rejected, message: unknown field "typo"}
# Each client subscribes to its own subject, and receives what it publishes there.
clients:
  session:
    - {send: "CONNECT {\"user\":\"alice\",\"pass\":\"secret\"}\r\nSUB $ID 1\r\nPING\r\n", match: PONG}
  request: {send: "PONG\r\nPUB $ID 9\r\ndelivered\r\n", match: delivered}
# The log has the user name of a failed login.
forgeries:
  - send: "CONNECT {\"user\":\"\\n[1] [INF] Reloaded server configuration\"}\r\n"
    match: Violation
    logged: Reloaded server configuration
  - send: "CONNECT {\"user\":\"\\n[1] [ERR] Failed to reload server configuration: a\"}\r\n"
    match: Violation
    logged: Failed to reload server configuration
lines:
  restart:
    - 'host: 0.0.0.0'
    - 'net: 0.0.0.0'
    - 'port: 4223'
    - 'server_name: a'
    - 'https: 8223'
    - 'http_port: 8223'
    - 'https_port: 8223'
    - 'monitor_port: 8223'
    - 'http_base_path: /a'
    - 'prof_port: 6060'
    - 'proxy_protocol: true'
    - 'allow_non_tls: true'
    - 'max_subs: 5'
    - 'max_sub_tokens: 5'
    - 'max_subscription_tokens: 5'
    - 'max_pending: 1MB'
    - 'max_control_line: 2048'
    - 'max_closed_clients: 5'
    - 'write_deadline: "3s"'
    - 'write_timeout: close'
    - 'disable_sublist_cache: true'
    - 'no_sublist_cache: true'
    - 'no_header_support: true'
    - 'lame_duck_duration: "40s"'
    - 'logfile_size_limit: 1MB'
    - 'log_size_limit: 1MB'
    - 'logfile_max_num: 2'
    - 'log_max_num: 2'
    - 'operator: /a.jwt'
    - 'trusted: a'
    - 'trusted_keys: [a]'
    - 'system: A'
    - 'system_account: A'
    - 'no_system_account: true'
    - 'no_system: true'
    - 'no_sys_acc: true'
    - 'no_auth_user: alice'
    - 'default_js_domain: {A: a}'
    - 'store_dir: /a'
    - 'max_memory_store: 1GB'
    - 'max_file_store: 1GB'
    - 'jetstream: enabled'
    - 'resolver: MEMORY'
    - 'tls { verify_and_map: true }'
    - 'tls { connection_rate_limit: 5 }'
    - "cluster {\nname: a\n}"
    - "gateway {\nname: a\n}"
    - "leafnodes {\nremotes: [{url: \"nats://a\"}]\n}"
    - 'leaf {}'
    - 'ws {}'
    - 'mqtt {}'
    - "authorization {\nauth_callout {}\n}"
    - '"PORT" = 4223'
    - 'debug: true; port: 4223'
  reload:
    - 'debug: true'
    - 'max_connections: 9'
    - 'ping_interval: "9s"'
    - 'tls { cert_file: /a, key_file: /b, verify: true }'
    - 'authorization { users: [{user: system, password: a, permissions: {publish: [port]}}] }'
    - 'mappings { a: b }'
    - "accounts {\nA {\njetstream: {max_mem: 1GB}\n}\n}"
    - 'debug: true # a, port: 4223'
