image:
  Entrypoint: [docker-entrypoint.sh]
  Cmd: [postgres]
  ExposedPorts: {5432/tcp: {}}
  Volumes: {/var/lib/postgresql/data: {}}
  StopSignal: SIGINT
replace:
  "docker-entrypoint.sh, ": ""
  "'*'": "'127.0.0.1'"
  -p 5432: -p $PORT
env: {PGDATA: $DATA}
setup: >-
  initdb --no-sync --no-locale --auth=trust --username=postgres &&
  echo "CREATE TABLE rows AS SELECT 'kept' AS value" | postgres --single -F postgres
files:
  postgresql.conf: |
    $REQUIRED
    port = $PORT
    unix_socket_directories = ''
    fsync = off
    application_name = 'version-1'
    $INSERT
# A startup message. The server responds with the session's parameters.
probe:
  send: "\0\0\0\x17\0\x03\0\0user\0postgres\0\0"
  match: version-\d
settings:
  run: psql -XAt -h 127.0.0.1 -p $PORT -U postgres -c 'SELECT name, setting FROM pg_settings' -c 'TABLE rows'
edits:
  - {name: parameter, replace: {version-1: version-2}, expect: restart, shows: version-2}
  - {name: startup setting, insert: max_connections = 77, expect: restart, shows: max_connections|77}
  - {name: typo, insert: typo = 1, expect: rejected, message: unrecognized configuration parameter "typo"}
  - {name: invalid value, insert: shared_buffers = much, expect: rejected, message: invalid value for parameter}
  - name: missing library
    insert: shared_preload_libraries = 'missing'
    expect: failed
    message: could not access file "missing"
