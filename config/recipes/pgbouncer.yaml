title: PgBouncer
summary: It reloads, and its clients stay connected.
images: [edoburu/pgbouncer]
files:
  pgbouncer.ini: /etc/pgbouncer/pgbouncer.ini
  "*": /etc/pgbouncer/
ports: [6432]
# The image's entrypoint only generates a configuration.
command: [/usr/bin/pgbouncer, "{{file}}"]
health-check: tcp://pod-ip:{{port}}
check: sh check.sh {{file}}
# psql needs no password, because it connects through the Unix socket as the user that runs PgBouncer.
reconfigure: exec:psql -h /tmp -p {{port}} -U pgbouncer -c RELOAD pgbouncer
reconfigure-error: '^\d{4}-\d\d-\d\d [\d:.]+ \S+ \[\d+\] (ERROR ((invalid (value|section) .*|syntax error) in configuration|TLS (setup failed|configuration could not be reloaded)|could not open (auth_file|(hba|ident) config file)|broken auth file|(username|password) too long in auth file)|WARNING (config file loading failed|could not parse (hba|ident) config line|losing forced user))'
# The first section lists what a reload applies. It omits settings whose removal a reload ignores, such as auth_user, and
# skips the whole line of a value that can be a list. A reload also cannot remove a name from [users], or the database *.
restart-if-changed: |
  files: {{name}}, *.ini
  ignore: ^\[(databases|users|peers)\].*(\n[^\[].*)*
  ignore: ^[^=\n]+=(.*[ \t])?(host|port|dbname)[ \t]*=.*
  ignore: ^(admin_users|stats_users|ignore_startup_parameters|auth_query|server_check_query|server_reset_query|login_notify_message|(client|server)_tls_(ciphers|protocols))[ \t]*=.*
  settings: *, !auth_type, !auth_hba_file, !application_name_add_host, !pool_mode, !default_pool_size, !min_pool_size, !reserve_pool_size, !max_client_conn, !max_db_connections, !max_db_client_connections, !max_user_connections, !max_user_client_connections, !max_packet_size, !max_prepared_statements, !*_timeout, !query_wait_notify, !server_check_delay, !server_fast_close, !server_lifetime, !server_login_retry, !server_reset_query_always, !server_round_robin, !client_tls_*, !server_tls_*, !dns_max_ttl, !dns_nxdomain_ttl, !log_connections, !log_disconnections, !log_pooler_errors, !log_stats, !sbuf_loopcnt, !tcp_keep*
  files: {{name}}, *.ini
  ignore: [ \t]*=.*
  text: ^\[(?<name>users)\](\n[^\[].*)+
  text: ^'?\*
  text: ^%(?<name>include)[ \t].*
# Since version 1.23, SIGTERM waits until every client has disconnected. SIGINT waits only for the server connections in use.
stop-signal: INT
scripts:
  check.sh: |
    #!/bin/sh
    # PgBouncer loads its files before it switches users. This user does not exist, so it exits before it opens a port.
    output=$(pgbouncer --user end-of-check "$1" 2>&1)
    case $output in
      *" ERROR "* | *" WARNING could not parse "*) ;;
      *"could not find user 'end-of-check'"*) exit 0 ;;
    esac
    echo "$output"
    exit 1
required-lines: |
  [pgbouncer]
  listen_addr = 0.0.0.0
  listen_port = 6432
  unix_socket_dir = /tmp
  auth_file = /etc/secrets/userlist.txt
adoption:
  requirements:
    - for: reconfigure
      if: {file: '^unix_socket_dir[ \t]*='}
      unless: {file: '^unix_socket_dir[ \t]*=[ \t]*/tmp/?$'}
      message: the reload connects to a Unix socket in /tmp; set unix_socket_dir = /tmp
    - for: reconfigure
      if: {file: '^listen_port[ \t]*='}
      unless: {file: '^listen_port[ \t]*=[ \t]*{{port}}$'}
      message: the reload connects to port {{port}}, which is not the listen_port; make that the container's first port
    - for: reconfigure-confirm
      if: {command: 'pgbouncer( [^;&|]*)? (-q|--quiet)( |$)'}
      message: the flag -q hides the error of a failed reload; remove it from the command
example: {image: edoburu/pgbouncer, file: pgbouncer.ini}
tested-version: 1.18.0
reload-cost: Clients stay connected, and keep their sessions.
notes: |
  [Put `userlist.txt` in a Secret](../how-to/operate-a-project.md#add-a-password), and list that name under the
  generator's `files` in place of `password`. Do not write a password in the `[databases]` section.

  The check finds typos, and also a missing `auth_file` or certificate. Neither it nor the health check connects to
  PostgreSQL, so kubesup does not notice a wrong host in `[databases]`.

  PgBouncer cannot remove `user=` from a database during a reload, so that edit fails. Apply it with
  `kubectl rollout restart`.
