apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  pgbouncer.ini: |
    [pgbouncer]
    listen_addr = 0.0.0.0
    listen_port = 8080
    unix_socket_dir =
    auth_type = trust
    auth_file = /etc/pgbouncer/users.txt
    stats_users = {{ .Values.user }}
    log_connections = 0
    log_disconnections = 0
    %include /etc/pgbouncer/pool.ini
  pool.ini: |
    {{ .Values.extraConfig }}
    pool_mode = transaction
    server_check_query = SELECT 'edit-{{ .Values.edit }}'
  users.txt: |
    "{{ .Values.user }}" ""
