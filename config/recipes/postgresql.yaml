title: PostgreSQL
summary: kubesup checks each edit, and then restarts PostgreSQL.
images: [postgres]
files:
  postgresql.conf: /etc/postgresql/postgresql.conf
  "*": /etc/postgresql/
kind: statefulset
replicas: 1
ports: [5432]
storage: 1Gi
env:
  # This is in the VOLUME of versions 17 and 18, but not at its root, where lost+found would stop initdb.
  PGDATA: /var/lib/postgresql/data/pgdata
  POSTGRES_PASSWORD_FILE: /etc/secrets/password
command: [docker-entrypoint.sh, postgres, -c, "config_file={{file}}"]
health-check: exec:pg_isready -h 127.0.0.1 -p {{port}} -U postgres
# This parses the whole file. With -D /, it also works before the data directory exists.
check: postgres -C port -D / -c config_file={{file}}
reconfigure: restart
# SIGTERM would wait until every client has disconnected.
stop-signal: INT
required-lines: |
  listen_addresses = '*'
adoption:
  requirements:
    - for: check
      unless: {command: 'config[_-]file=| -D '}
      message: PostgreSQL reads only the postgresql.conf in its data directory; add -c config_file={{file}} to the command
example: {image: "postgres:17", file: postgresql.conf}
tested-version: "18.6"
reload-cost: Each edit closes all connections.
notes: |
  Before you deploy the project, [add the superuser's password](../how-to/operate-a-project.md#add-a-password) as the
  file `password`. The recipe already tells the image to read it.

  A reload would skip common settings, such as `shared_buffers` and `max_connections`, so each edit restarts PostgreSQL.
  The check rejects a typo in `postgresql.conf` first, and the database keeps running. The check does not read
  `pg_hba.conf`, libraries or certificates. If PostgreSQL cannot start because of those, kubesup restores the previous
  files.
