# The parts of each recipe's image that decide about a project. The tests add a command.
nginx: {ExposedPorts: {80/tcp: {}}, StopSignal: SIGQUIT}
nginxinc/nginx-unprivileged: {User: "101", ExposedPorts: {8080/tcp: {}}, StopSignal: SIGQUIT}
haproxy: {User: haproxy, StopSignal: SIGUSR1}
httpd: {ExposedPorts: {80/tcp: {}}, StopSignal: SIGWINCH}
caddy: {ExposedPorts: {80/tcp: {}, 443/tcp: {}, 443/udp: {}, 2019/tcp: {}}}
php: {ExposedPorts: {9000/tcp: {}}, StopSignal: SIGQUIT}
eclipse-mosquitto: {ExposedPorts: {1883/tcp: {}}, Volumes: {/mosquitto/data: {}, /mosquitto/log: {}}}
nats: {ExposedPorts: {4222/tcp: {}, 6222/tcp: {}, 8222/tcp: {}}}
edoburu/pgbouncer: {User: postgres, ExposedPorts: {5432/tcp: {}}}
klutchell/unbound: {User: unbound}
varnish: {User: varnish, ExposedPorts: {80/tcp: {}, 8443/tcp: {}}}
prom/prometheus: {User: nobody, ExposedPorts: {9090/tcp: {}}, Volumes: {/prometheus: {}}}
traefik: {ExposedPorts: {80/tcp: {}}}
postgres: {ExposedPorts: {5432/tcp: {}}, StopSignal: SIGINT, Volumes: {/var/lib/postgresql/data: {}}}
coredns/coredns: {User: "nonroot:nonroot", ExposedPorts: {53/tcp: {}, 53/udp: {}}}
ubuntu/squid: {ExposedPorts: {3128/tcp: {}}, Volumes: {/var/log/squid: {}, /var/spool/squid: {}}}
