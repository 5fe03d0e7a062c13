title: PHP-FPM
summary: It reloads, and finishes the requests in progress.
images: ["php:*fpm*"]
files:
  php-fpm.conf: /usr/local/etc/php-fpm.conf
  "*.conf": /usr/local/etc/php-fpm.d/
  php.ini: /usr/local/etc/php/php.ini
  "*.ini": /usr/local/etc/php/conf.d/
ports: [9000]
chart-command: [docker-php-entrypoint, php-fpm, -y, "{{file}}"]
health-check: tcp://pod-ip:{{port}}
check: php-fpm -t -y {{file}}
reconfigure: signal:USR2
# PHP-FPM exits if it cannot load the files. An error pattern would add nothing, and a script could imitate that line.
reconfigure-confirm: 'line:^\[[\w :.-]+\] NOTICE: (pid \d+, \w+\(\), line \d+: )?ready to handle connections$'
# The master executes itself again, and keeps its sockets and its process attributes.
restart-if-changed: |
  files: {{name}}, *.conf
  ignore: [ \t]*;([^"\n]|"[^"\n]*")*$
  section: ^\[.*\]
  settings: listen, listen.backlog, listen.setfib, listen.owner, listen.group, listen.mode, listen.acl_users
  settings: listen.acl_groups, pm.status_listen, rlimit_files, rlimit_core, process.priority, daemonize, include
stop-signal: QUIT
required-lines: |
  [global]
  daemonize = no
  error_log = /dev/stderr
  process_control_timeout = 5s
adoption:
  requirements:
    # php.ini has an error_log of its own, which does not matter.
    - for: reconfigure-confirm
      if: {file: '^\[global\](\n[^\[].*)*\nerror_log[ \t]*='}
      unless:
        command: ' (-[A-Z]*O[A-Z]*|--force-stderr)( |$)'
        file: '^\[global\](\n[^\[].*)*\nerror_log[ \t]*=[ \t]*"?(/proc/(self|1)/fd/[12]|/dev/std(err|out))\b'
      message: PHP-FPM confirms a reload in its error log, which is not on stderr; set error_log = /dev/stderr in [global]
    - for: reconfigure-confirm
      if: {file: '(?i)^log_level[ \t]*=[ \t]*"?(warning|error|alert)'}
      message: the log_level hides the confirmation of a reload; set log_level = notice
example: {image: "php:fpm", file: php-fpm.conf}
tested-version: "8.2"
reload-cost: >-
  No request fails, but new requests wait until every old worker has exited. If an idle FastCGI connection is open, that
  takes the whole `process_control_timeout`.
notes: |
  `daemonize` and `error_log` keep PHP-FPM in the foreground, where kubesup can read its log. Without
  `process_control_timeout`, a reload aborts the requests in progress. Keep it at least 2 seconds below
  `reconfigure-timeout`, and keep `log_level` at `notice`.

  A reload also applies `php.ini`. To keep the image's `php-fpm.conf`, pass only a pool's file, such as
  `--file www.conf`, and add `process_control_timeout` to a `[global]` section of that file.
