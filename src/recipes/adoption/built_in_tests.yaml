# Workloads by image. The first one meets every requirement, and supplies the keys that the others omit.
# `unmet` has a part of each expected message.
caddy:
  - {tag: 2-alpine, command: caddy run --config /etc/caddy/Caddyfile --adapter caddyfile, file: "{\nadmin off\n}\n{$HOST}"}
  - {command: caddy run -c /a/site.caddyfile -a caddyfile}
  - {command: caddy run --config /a/caddy.json, file: '{"admin": {}, "a": {"disabled": true}}'}
  - {command: caddy run --config /a/caddy.conf --adapter caddyfile, unmet: [--check, --reconfigure]}
  - {command: caddy run --envfile /a/env, file: "{env.HOST}"}
  - {command: caddy run --envfile /a/env, unmet: [--envfile]}
  - {file: "{\"admin\": {\n\"disabled\": true}}", unmet: [admin endpoint]}
  - {tag: 2.3.0, unmet: [--force]}
coredns/coredns:
  - {tag: 1.11.1, command: /coredns -conf /etc/coredns/Corefile, file: "reload\nhealth { lameduck 30s }"}
  - {tag: 1.8.4, file: lameduck 5s}
  - {tag: 1.8.4, unmet: [lameduck]}
haproxy:
  - {tag: "2.8", command: docker-entrypoint.sh haproxy -f /usr/local/etc/haproxy/haproxy.cfg, file: "global\n daemon\n quiet"}
  - {command: /docker-entrypoint.sh -f /a.cfg}
  - {command: "sh -c 'rm -f /a; haproxy -c -q -f /a.cfg && exec haproxy -W -db -f /a.cfg'"}
  - {command: haproxy -f /a.cfg, file: "global\r\n  master-worker\r\n"}
  - {command: haproxy -f /a.cfg, file: "# master-worker", unmet: [master-worker]}
  - {command: docker-entrypoint.sh /usr/local/sbin/haproxy -db -f /a.cfg, unmet: [master-worker]}
  - {command: haproxy -W -f /a.cfg, unmet: [setting quiet]}
  - {command: docker-entrypoint.sh -q -f /a.cfg, unmet: [flag -q]}
  - {tag: 2.4-alpine, unmet: ["2.5"]}
  - {command: haproxy -W -db -f /a.cfg -f /b.cfg, unmet: [--check]}
  - {command: docker-entrypoint.sh -f /etc/haproxy/conf.d, unmet: [--check]}
  - {command: docker-entrypoint.sh haproxy -f /usr/local/etc/haproxy/, unmet: [--check]}
httpd:
  - {tag: "2.4", command: httpd-foreground, file: "LoadModule mpm_event_module a.so\nErrorLog /proc/self/fd/2\nLogLevel emerg"}
  - {file: "<VirtualHost *:80>\n  ErrorLog logs/a\n</VirtualHost>"}
  - {file: "LoadModule mpm_event_module a.so\nErrorLog \"|/bin/cat\""}
  - {file: "LoadModule mpm_event_module a.so\nErrorLog logs/a", unmet: [set ErrorLog]}
  - {file: LoadModule mpm_event_module a.so, unmet: [set ErrorLog]}
  - {file: 'ErrorLogFormat "%M"', unmet: [ErrorLogFormat]}
eclipse-mosquitto:
  - {tag: "2", command: /docker-entrypoint.sh mosquitto -c /a.conf, file: "listener 1883\nlog_timestamp_format %Y-%m-%dT%H:%M:%S"}
  - {file: "log_dest file /a\nlog_dest stdout\nlog_type all"}
  - {file: log_dest file /a, unmet: [log_dest stdout]}
  - {file: "log_type error\nlog_type information"}
  - {file: log_type warning, command: mosquitto -v -c /a.conf}
  - {file: log_type warning, unmet: [log_type information, log_type error]}
  - {file: log_timestamp_format %b %d, unmet: [log_timestamp_format]}
  - {tag: 1.6.15, unmet: [Mosquitto 2]}
nats:
  - {tag: "2.10", command: /nats-server -c /a.conf -js -sd /data -m 8222 --cluster nats://:6222, file: "logfile_size_limit: 1\nsyslog: false"}
  - {command: docker-entrypoint.sh -js, unmet: [flag -c]}
  - {command: nats-server -c /a.conf --name a --tlscert /a, file: "server_name: a\ntls {}"}
  - {command: nats-server -c /a.conf --name a --tlscert /a, unmet: [server_name, TLS]}
  - {command: nats-server -c /a.conf --cluster_name a}
  - {command: nats-server -c /a.conf -js --cluster_name=a, file: "jetstream {}\ncluster {\n name: a\n}"}
  - {command: nats-server -c /a.conf -js --cluster_name=a, file: "jetstream {}", unmet: [with JetStream]}
  - {command: nats-server -c /a.conf -js --cluster_name=a, unmet: [with the flag -js]}
  - {tag: 2.10.22, file: "jetstream { store_dir: /data }"}
  - {tag: 2.9.10, unmet: [stops JetStream, --store_dir, --cluster]}
  - {command: nats-server -c /a.conf -l /dev/stdout, file: 'log_file: "/dev/stdout"'}
  - {command: nats-server -c /a.conf -l /a, unmet: [a flag redirects]}
  - {file: 'log_file: "/a"', unmet: [the file redirects]}
nginx:
  - {tag: alpine, command: "/docker-entrypoint.sh nginx -g 'daemon off;'", file: "pid /tmp/pid; # master_process off;"}
  - {command: "sh -c 'mkdir -p /etc/nginx/a && nginx-debug -g \"daemon off; worker_processes 2;\"'"}
  - {file: master_process off;, unmet: [from the file]}
  - {command: "nginx -g 'master_process off;'", unmet: [from the command]}
  - {command: "nginx -g 'daemon off; pid /tmp/pid;'", unmet: [--check]}
  - {command: "nginx -g 'daemon off;' -p /a", unmet: [--check]}
  - {command: nginx -p /a, unmet: [--check]}
edoburu/pgbouncer:
  - {tag: latest, command: /entrypoint.sh /usr/bin/pgbouncer /a.ini, file: "[pgbouncer]\n;unix_socket_dir = /a"}
  - {file: "unix_socket_dir=/tmp\nlisten_port = 6432"}
  - {file: "unix_socket_dir =\nlisten_port = 5432", unmet: [unix_socket_dir, port 6432]}
  - {command: pgbouncer -q /a.ini, unmet: [flag -q]}
php:
  - {tag: 8-fpm, command: docker-php-entrypoint php-fpm, file: "[PHP]\nerror_log = /a"}
  - {file: "[global]\nlog_level = notice\nerror_log = /proc/self/fd/2"}
  - {file: "[global]\nerror_log = /a", command: php-fpm -F -O}
  - {file: "[global]\nlog_level = warning\nerror_log = /a", unmet: [error_log, log_level]}
postgres:
  - {tag: "17", command: docker-entrypoint.sh -c config_file=/a.conf}
  - {command: docker-entrypoint.sh postgres, unmet: [config_file=/etc/postgresql/postgresql.conf]}
prom/prometheus:
  - {tag: v3.5.0, command: /bin/prometheus --config.file=/a.yml --log.format=json --log.level=debug --agent}
  - {command: /bin/prometheus --log.level=warn, unmet: [":9090/-/reload"]}
klutchell/unbound:
  - {tag: 1.24.0, command: unbound -d, file: "chroot: \"\"\nlogfile: \"\"\ncontrol-enable: yes"}
  - {file: "chroot: \"\"\nuse-syslog: no\ncontrol-enable: yes"}
  - {file: "chroot: \"\"\nlogfile: /a\ncontrol-enable: yes", command: unbound -d -d}
  - {file: "server:", unmet: [remote control, chroot, syslog]}
  - {file: "chroot: /a\nlogfile: a\ncontrol-enable: yes", unmet: [chroot, a file]}
  - {tag: 1.16.0, unmet: [reload_keep_cache]}
varnish:
  - {tag: "7.7", command: /usr/local/bin/docker-varnish-entrypoint -p default_ttl=1 -T localhost:6082}
  - {command: varnishd -F -n /a -T none -p vcl_path=/a, unmet: [flag -n, -T none, vcl_path]}
