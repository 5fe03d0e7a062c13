title: PHP-FPM
summary: It reloads, and finishes the requests in progress.
images: ["php:*fpm*"]
files:
  php-fpm.conf: /usr/local/etc/php-fpm.conf
  "*.conf": /usr/local/etc/php-fpm.d/
  php.ini: /usr/local/etc/php/php.ini
  "*.ini": /usr/local/etc/php/conf.d/
chart-command: [docker-php-entrypoint, php-fpm, -y, "{{file}}"]
health-check: tcp://pod-ip:{{port}}
check: php-fpm -t -y {{file}}
reconfigure: signal:USR2
reconfigure-confirm: 'line:^\[[\w :.-]+\] NOTICE: (pid \d+, \w+\(\), line \d+: )?ready to handle connections$'
# The master executes itself again, and keeps its sockets and its process attributes.
restart-if-changed: |
  files: {{name}}, *.conf
  ignore: [ \t]*;([^"\n]|"[^"\n]*")*$
  settings: listen, listen.backlog, listen.setfib, listen.owner, listen.group, listen.mode, listen.acl_users
  settings: listen.acl_groups, pm.status_listen, rlimit_files, rlimit_core, process.priority, daemonize, include
stop-signal: QUIT
required-lines: |
  [global]
  daemonize = no
  error_log = /dev/stderr
  process_control_timeout = 5s
example: {image: "php:fpm", file: php-fpm.conf}
tested-version: "8.2"
reload-cost: No request fails.
notes: |
  The first two required settings keep PHP-FPM in the foreground, where kubesup can read its log. Without the third, a
  reload aborts the requests in progress.
