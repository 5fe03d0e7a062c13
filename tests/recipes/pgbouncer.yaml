image:
  Entrypoint: [/entrypoint.sh]
  Cmd: [/usr/bin/pgbouncer, /etc/pgbouncer/pgbouncer.ini]
  User: postgres
  ExposedPorts: {5432/tcp: {}}
replace:
  /usr/bin/: ""
  0.0.0.0: 127.0.0.1
  "6432": $PORT
  /tmp: $DATA
  /etc/secrets: $FILES
env: {PGPASSWORD: secret}
files:
  pgbouncer.ini: |
    [databases]
    postgres = host=127.0.0.1 port=$BACKEND_PORT pool_size=30
    forced = host=127.0.0.1 port=$BACKEND_PORT user=postgres
    [users]
    alice = pool_mode=transaction
    $REQUIRED
    auth_type = plain
    auth_user = postgres
    stats_users = postgres
    server_check_query = select 'version-1'
    client_tls_sslmode = allow
    client_tls_cert_file = $FILES/tls.crt
    client_tls_key_file = $FILES/tls.key
    $INSERT
  userlist.txt: |
    "postgres" "secret"
    "alice" "secret"
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
backend: postgresql
# A startup message for the admin console, the password, and a query.
probe:
  send: "\0\0\0\x2a\0\x03\0\0user\0postgres\0database\0pgbouncer\0\0p\0\0\0\x0bsecret\0Q\0\0\0\x10SHOW CONFIG\0"
  match: version-\d
settings:
  run: |
    show() { psql -XAt -h $DATA -p $PORT -U pgbouncer -c "SHOW $1" pgbouncer; }
    show CONFIG && show DATABASES | cut -d '|' -f 1-6 && show USERS | grep ^alice
edits:
  - {name: query, replace: {version-1: version-2}, expect: reload, shows: version-2}
  - {name: comment and indentation, replace: {auth_user: "; user = other\n  auth_user"}, expect: reload}
  - name: databases
    replace: {user=postgres: "user=alice\nuser = host=127.0.0.1 port=$BACKEND_PORT user=postgres"}
    expect: reload
    shows: user|127.0.0.1
  - {name: list, replace: {stats_users = postgres: "stats_users = postgres, alice"}, expect: reload, shows: ", alice"}
  - {name: mode of a user, replace: {=transaction: =session}, expect: reload, shows: alice|session}
  - name: password
    replace: {'"alice" "secret"': '"alice" "renewed"', stats_users = postgres: stats_users = alice}
    expect: reload
    probe: {run: PGPASSWORD=renewed psql -XAt -h 127.0.0.1 -p $PORT -U alice -c 'SHOW VERSION' pgbouncer}
    shows: PgBouncer
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -starttls postgres -connect 127.0.0.1:$PORT </dev/null | grep ^subject"}
    shows: version-2
  - {name: backlog, insert: listen_backlog = 77, expect: restart, message: listen_backlog, shows: listen_backlog|77}
  - {name: removed setting, replace: {auth_user = postgres: ""}, expect: restart, message: auth_user}
  - {name: removed user, replace: {alice = pool_mode=transaction: ""}, expect: restart, message: users}
  - {name: typo, insert: default_pool_size = many, expect: rejected, message: invalid value "many"}
  - {name: unknown setting, insert: typo = 1, expect: rejected, message: parameter typo}
  - {name: invalid password file, replace: {'"alice" "secret"': '"alice" x'}, expect: rejected, message: broken auth file}
  - {name: removed forced user, replace: {" user=postgres": ""}, expect: refused, message: losing forced user}
# Each client sets a variable in its session with PostgreSQL, and reads it back.
clients:
  session:
    - {send: "\0\0\0\x17\0\x03\0\0user\0postgres\0\0p\0\0\0\x0bsecret\0", match: &idle 'Z\x00{3}\x05I'}
    - {send: "Q\0\0\0\x13SET a.b = kept\0", match: *idle}
  request: {send: "Q\0\0\0\x0dSHOW a.b\0", match: kept}
# The log has the value of an unknown startup parameter.
forgeries:
  - send: "\0\0\0\x4d\0\x03\0\0user\0postgres\0a\0\n2027-01-01 00:00:00 UTC [1] ERROR broken auth file\0\0"
    match: unsupported startup parameter
    logged: ERROR broken auth file
lines:
  restart:
    - 'listen_addr = *'
    - listen_port = 6433
    - so_reuseport = 1
    - pkt_buf = 8192
    - resolv_conf = /a
    - 'track_extra_parameters = a, b'
    - disable_pqexec = 1
    - user = a
    - pidfile = /a
    - unix_socket_dir = /a
    - unix_socket_mode = 0700
    - stats_period = 5
    - auth_file = /a
    - auth_dbname = a
    - auth_ident_file = /a
    - client_tls13_ciphers = a
    - verbose = 1
    - logfile = /a
    - a_future_setting = 1
    - '%include /a.ini'
    - "[databases]\n* = host=a"
    - "[users]\nbob@example = pool_mode=session"
  reload:
    - 'admin_users = a, b'
    - 'stats_users = a, b'
    - 'ignore_startup_parameters = options, extra_float_digits'
    - 'auth_query = select a, b from c'
    - server_check_query = select 1
    - server_reset_query = reset all; deallocate all
    - 'login_notify_message = a, b'
    - 'client_tls_ciphers = a, b'
    - 'server_tls_protocols = tlsv1.2, tlsv1.3'
    - auth_type = md5
    - auth_hba_file = /a
    - application_name_add_host = 1
    - pool_mode = transaction
    - default_pool_size = 5
    - min_pool_size = 1
    - reserve_pool_size = 1
    - max_client_conn = 500
    - max_db_connections = 5
    - max_db_client_connections = 5
    - max_user_connections = 5
    - max_user_client_connections = 5
    - max_packet_size = 9999
    - max_prepared_statements = 5
    - query_timeout = 5
    - server_idle_timeout = 5
    - query_wait_notify = 1
    - server_check_delay = 5
    - server_fast_close = 1
    - server_lifetime = 60
    - server_login_retry = 5
    - server_reset_query_always = 1
    - server_round_robin = 1
    - client_tls_ca_file = /a
    - server_tls_sslmode = require
    - dns_max_ttl = 5
    - dns_nxdomain_ttl = 5
    - log_connections = 0
    - log_disconnections = 0
    - log_pooler_errors = 0
    - log_stats = 0
    - sbuf_loopcnt = 1
    - tcp_keepalive = 0
    - "[databases]\nuser = user=a"
    - "[peers]\n1 = host=a"
