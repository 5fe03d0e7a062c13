title: Squid
summary: It reloads, and keeps its cache.
images: [ubuntu/squid]
files:
  squid.conf: /etc/squid/squid.conf
  "*": /etc/squid/
user: "13:13"
ports: [3128]
storage: none
# The image's entrypoint does not pass signals to Squid. The first command creates the directories of a cache_dir.
command: [sh, -c, 'squid -N -z -f "$0" && exec squid -N -d 1 -f "$0"', "{{file}}"]
health-check: tcp://pod-ip:{{port}}
check: sh check.sh {{file}}
reconfigure: signal:HUP
reconfigure-confirm: 'line:^\d{4}/\d\d/\d\d [\d:.]+( kid\d+)?\| Accepting [\w -]+ connections at '
reconfigure-error: '^\d{4}/\d\d/\d\d [\d:.]+( kid\d+)?\| (FATAL: |\S+\(\d+\): unrecognized: |ERROR: (unrecognized directive|Can not open file )|(ERROR: )?(commBind )?Cannot bind socket FD \d+ to \S+:\d+: )'
restart-if-changed: |
  files: {{name}}, *.conf
  ignore: [ \t]+#.*
  settings: workers, max_filedescriptors, max_filedesc, chroot, coredump_dir, pid_filename, cache_effective_user, cache_effective_group, loadable_modules, unlinkd_program, diskd_program, netdb_filename
  settings: cache_dir, cache_mem, cache_swap_state, cache_swap_log, cache_replacement_policy, memory_replacement_policy, memory_cache_shared, shared_memory_locking, shared_transient_entries_limit, collapsed_forwarding_shared_entries_limit, store_dir_select_algorithm, store_avg_object_size, store_objects_per_bucket, digest_*
  settings: https_port, ssl_engine, sslproxy_session_cache_size, include, if, else, endif
  text: ^(?<name>auth_param)[ \t]+\w+[ \t]+program\b
scripts:
  check.sh: |
    #!/bin/sh
    output=$(squid -k parse -f "$1" 2>&1)
    status=$?
    # Squid accepts a missing ACL file, and leaves that ACL empty.
    case $output in *"| ERROR: Can not open file "*) status=1 ;; esac
    # Squid repeats each line of the file, which would hide the error.
    echo "$output" | grep -F '| ' | grep -vE '\| (Processing|Startup|Initializing|Not currently OK|storeDirWrite)'
    exit $status
required-lines: |
  http_port 3128
  pid_filename none
  max_filedescriptors 16384
  cache_log /dev/null
  access_log stdio:/dev/stdout
  shutdown_lifetime 5 seconds
adoption:
  needs-command: true
example: {image: ubuntu/squid, file: squid.conf}
tested-version: "5.7"
reload-cost: >-
  Squid closes its port while it reads the files, and refuses new connections in that time. The cache stays. Each open
  connection gets one more response, with `Connection: close`.
notes: |
  Squid always waits for the whole `shutdown_lifetime` before it exits, and then aborts the remaining requests. Set it to
  the duration of your longest request, and keep it below the Pod's grace period. Without `max_filedescriptors`, Squid
  allocates memory for as many files as the container may open.

  Squid runs as a single process, so `workers` has no effect. A new Pod starts with an empty cache. To keep the
  health check out of the access log, define `acl requested has request`, and end `access_log` with `squid requested`.
