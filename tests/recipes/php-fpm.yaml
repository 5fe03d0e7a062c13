image:
  Entrypoint: [docker-php-entrypoint]
  Cmd: [php-fpm]
  ExposedPorts: {9000/tcp: {}}
  StopSignal: SIGQUIT
replace:
  docker-php-entrypoint, php-fpm: php-fpm, -n, -c, $FILES/php.ini
  php-fpm -t: php-fpm -n -t
  ":9000": :$PORT
files:
  php-fpm.conf: |
    $REQUIRED
    pid = $DATA/pid
    rlimit_files = 500
    include = $FILES/www.conf
  www.conf: |
    [other]
    pm = static
    pm.max_children = 1
    listen = 127.0.0.1:$PORT_2
    listen.backlog = 55
    [www]
    listen = 127.0.0.1:$PORT ; for the web server
    listen.allowed_clients = 127.0.0.1
    pm = static
    pm.max_children = 2
    ping.path = /ping
    ping.response = version-1
    $INSERT
  php.ini: |
    expose_php = Off
# FastCGI records: the start of a request, its parameters, their end, and an empty body.
probe:
  send: "\x01\x01\0\x01\0\x08\0\0\0\x01\0\0\0\0\0\0\
    \x01\x04\0\x01\0\x37\0\0\x0e\x03REQUEST_METHODGET\x0b\x05SCRIPT_NAME/ping\x0f\x01SCRIPT_FILENAME/\
    \x01\x04\0\x01\0\0\0\0\
    \x01\x05\0\x01\0\0\0\0"
  match: (?s)(X-Powered-By|Content-type).*version-\d
settings:
  run: >-
    ss -Hltn sport = :$PORT | awk '{ print "backlog=" $3 }' &&
    awk '/open files/ { print "files=" $4 }' /proc/$(cat pid)/limits
edits:
  - {name: response, replace: {version-1: version-2}, expect: reload, shows: version-2}
  - name: comments and indentation
    replace: {"; for the web server": "; for nginx\n;listen.backlog = 5", rlimit_files: "  rlimit_files"}
    expect: reload
  - {name: allowed clients, replace: {clients = 127.0.0.1: "clients = 127.0.0.1,127.0.0.2"}, expect: reload}
  - {name: php.ini, replace: {expose_php = Off: expose_php = On}, expect: reload, shows: X-Powered-By}
  - {name: backlog, insert: listen.backlog = 77, expect: restart, message: listen.backlog, shows: backlog=77}
  - name: backlog moved to another pool
    replace: {"listen.backlog = 55\n[www]": "[www]\nlisten.backlog = 55"}
    expect: restart
    message: listen.backlog
    shows: backlog=55
  - {name: removed limit, replace: {rlimit_files = 500: ""}, expect: restart, message: rlimit_files}
  - {name: typo, insert: typo = 1, expect: rejected, message: unknown entry 'typo'}
lines:
  restart:
    - listen = 9001
    - listen.backlog=10
    - listen.setfib = 1
    - listen.owner = www-data
    - listen.group = www-data
    - listen.mode = 0660
    - listen.acl_users = www-data
    - listen.acl_groups = www-data
    - pm.status_listen = 9002
    - rlimit_files = 100
    - rlimit_core = 0
    - process.priority = 5
    - daemonize = no
    - include = etc/php-fpm.d/*.conf
  reload:
    - pm.max_children = 10
    - php_admin_value[memory_limit] = 64M
    - env[NAME] = value
    - request_terminate_timeout = 30s ; listen = 9001
