image:
  Entrypoint: [entrypoint.sh]
  Cmd: [-f, /etc/squid/squid.conf, -NYC]
  ExposedPorts: {3128/tcp: {}}
  Volumes: {/var/log/squid: {}, /var/spool/squid: {}}
replace:
  http_port 3128: http_port 127.0.0.1:$PORT
  ":3128": :$PORT
  5 seconds: 1 second
files:
  squid.conf: |
    $REQUIRED
    mime_table /dev/null
    icon_directory $DATA
    error_directory $UNPACKED/usr/share/squid-langpack/en
    unlinkd_program $UNPACKED/usr/lib/squid/unlinkd
    pinger_enable off
    dns_nameservers 127.0.0.1
    visible_hostname version-1
    https_port 127.0.0.1:$PORT_2 accel tls-cert=$FILES/tls.crt tls-key=$FILES/tls.key
    acl blocked urlpath_regex "$FILES/blocked"
    $INSERT
    http_access deny blocked
    http_access allow localhost
  blocked: |
    ^/blocked
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
backend: nginx
probe:
  send: "HEAD http://127.0.0.1:$BACKEND_PORT/blocked HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: 'Via: 1.1 version-\d'
# These reports show the limits that are in effect. The report of the configuration also shows ignored values.
settings:
  run: >-
    curl -sf --noproxy '*' 127.0.0.1:$PORT/squid-internal-mgr/info 127.0.0.1:$PORT/squid-internal-mgr/storedir |
    grep -E 'Maximum (number of file|Swap Size)'
edits:
  - {name: host name, replace: {version-1: version-2}, expect: reload, shows: version-2}
  - name: comments and indentation
    replace: {pid_filename none: "# workers 2\n  pid_filename none  # no file"}
    expect: reload
  - name: ACL
    files: {blocked: "^/blocked\n^/workers\n"}
    expect: reload
    probe:
      send: "HEAD http://127.0.0.1:$BACKEND_PORT/workers HTTP/1.1\r\nHost: localhost\r\n\r\n"
      match: HTTP/1.1 \d{3}
    shows: HTTP/1.1 403
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-2
  - name: descriptors
    replace: {max_filedescriptors 16384: max_filedescriptors 512}
    expect: restart
    message: max_filedescriptors
    shows: " 512"
  - {name: disk cache, insert: cache_dir ufs $DATA/cache 10 1 1, expect: restart, message: cache_dir, shows: 10240 KB}
  - {name: wrong directory, insert: cache_dir ufs /dev/null/cache 10 1 1, expect: failed, message: Not a directory}
  - {name: wrong address, insert: "http_port 192.0.2.1:$PORT_3", expect: refused, message: Cannot bind socket}
  - {name: typo, insert: typo 1, expect: rejected, message: "unrecognized: 'typo'"}
  - {name: missing ACL file, insert: acl other src "$DATA/missing", expect: rejected, message: Can not open file}
# Each client requests its own page. After a reload, Squid closes a connection with its next response.
clients:
  request:
    send: "GET http://127.0.0.1:$BACKEND_PORT/$ID HTTP/1.1\r\nHost: localhost\r\n\r\n"
    match: \r\n\r\nversion-1
  reconnect: true
  cached: true
lines:
  restart:
    - workers 2
    - max_filedesc 512
    - chroot /a
    - coredump_dir /a
    - pid_filename /a
    - cache_effective_user a
    - cache_effective_group a
    - loadable_modules /a.so
    - unlinkd_program /a
    - diskd_program /a
    - netdb_filename none
    - cache_mem 8 MB
    - cache_swap_state /a
    - cache_swap_log /a
    - cache_replacement_policy heap GDSF
    - memory_replacement_policy heap GDSF
    - memory_cache_shared on
    - shared_memory_locking on
    - shared_transient_entries_limit 1
    - collapsed_forwarding_shared_entries_limit 1
    - store_dir_select_algorithm round-robin
    - store_avg_object_size 1 KB
    - store_objects_per_bucket 1
    - digest_generation off
    - https_port 443
    - ssl_engine a
    - sslproxy_session_cache_size 1 MB
    - include /a.conf
    - if 1 = 2
    - else
    - endif
    - auth_param basic program /a
  reload:
    - http_port 8080
    - acl workers src 10.0.0.0/8
    - http_access allow workers
    - 'refresh_pattern . 0 20% 4320'
    - cache_peer parent.example parent 3128 0
    - maximum_object_size 8 MB
    - auth_param basic realm other
    - 'forwarded_for off # cache_mem 8 MB'
