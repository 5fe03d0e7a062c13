title: Mosquitto
summary: It reloads, and its clients stay connected.
images: [eclipse-mosquitto]
files:
  mosquitto.conf: /mosquitto/config/mosquitto.conf
  "*": /mosquitto/config/
kind: statefulset
replicas: 1
user: "1883:1883"
ports: [1883]
storage: 1Gi
disposable-volumes: [/mosquitto/log]
# Otherwise, 2.1 does not read a password or ACL file through a symbolic link. Kubernetes and kubesup both use links.
env: &env {MOSQUITTO_UNSAFE_ALLOW_SYMLINKS: "1"}
chart-command: [/docker-entrypoint.sh, mosquitto, -c, "{{file}}"]
health-check: tcp://pod-ip:{{port}}
check: sh check.sh {{file}}
reconfigure: signal:HUP
# Mosquitto prints this line before it reads the file. Only the error pattern can detect a rejected file.
reconfigure-confirm: 'line:^([\[\d][\]\dTZ :./+-]*: )?Reloading config\.$'
reconfigure-error: '^([\[\d][\]\dTZ :./+-]*: )?(Error: (Unknown configuration variable|It is not currently possible|Invalid (\S+ value|bridge configuration)|Empty \S+ value|Duplicate \S+ value|Invalid line in acl_file|Unable to open (pw|acl_|psk_)file)|Error (found at|opening (password|acl|psk) file|when reloading certificate)|(password|acl)-file: Error:)'
# The list has what a reload applies. It omits the paths of the password, ACL and PSK files, because 2.0 ignores their
# removal from a listener. Each reload of 2.0 resets three limits, and fails if a listener has its own ID prefix.
restart-if-changed: |
  files: {{name}}, *.conf, !acl*, !*.acl.conf, !*-acl.conf, !*_acl.conf, !passw*
  settings: *, !allow_anonymous, !allow_zero_length_clientid, !allow_duplicate_messages, !autosave_interval, !autosave_on_changes, !clientid_prefixes, !connection_messages, !log_dest, !log_facility, !log_timestamp, !log_timestamp_format, !log_type, !message_size_limit, !persistent_client_expiration, !queue_qos0_messages, !sys_interval, !upgrade_outgoing_qos
  always: ^(?<name>max_connections|max_qos|maximum_qos|max_topic_alias) +\d
  always: (?s)^per_listener_settings +true.*^(?<name>auto_id_prefix)\b
scripts:
  check.sh: |
    #!/bin/sh
    # Tests a Mosquitto configuration. 2.0 has no such command, and --test-config of 2.1 empties the broker's database.
    dir=$(mktemp -d) || exit
    trap 'rm -r "$dir"' EXIT
    # If root starts Mosquitto, it switches users before it creates its sockets.
    chmod 1733 "$dir"

    # Runs a second broker, which must exit with an error that matches $1 at the end of the copy.
    load() {
      output=$(mosquitto -c "$dir/copy" 2>&1)
      echo "$output" | grep -q "$1" && return
      echo "$output" | grep -E 'Error|error' | sed "s|$dir/copy|$file|"
      exit 1
    }

    # Parse every line. The unknown setting stops the broker before it opens anything. 2.1 would delete a pid_file.
    file=$1
    { sed 's/^ *pid_file .*//' "$file" && printf '\nend-of-check\n'; } >"$dir/copy" || exit
    load 'Unknown configuration variable .end-of-check'

    # Load the passwords, ACLs and certificates. Unix sockets replace the ports. The last one cannot be opened, so the
    # broker exits before it starts a bridge.
    awk -v dir="$dir" '
      function copy(path,  list, name) {
        while ((getline <path) > 0) {
          if ($1 == "include_dir") {
            sub(/^ *include_dir +/, "")
            list = "ls -d \"" $0 "\"/*.conf 2>/dev/null"
            while ((list | getline name) > 0) copy(name)
          } else if ($1 == "listener") print "listener 0 " dir "/" ++count
          else if ($1 ~ /^(per_listener_settings|user|(password|acl|psk)_file|psk_hint|require_certificate)$/) print
          else if ($1 ~ /^((ca|cert|key|crl|dhparam)file|capath|ciphers.*|tls_.*|connection|address(es)?|topic)$/) print
        }
      }
      BEGIN { copy(ARGV[1]); print "log_type all\nlistener 0 /dev/null/end-of-check" }' "$file" >"$dir/copy"
    load 'socket on path /dev/null/end-of-check'
required-lines: |
  listener 1883
adoption:
  env: *env
  requirements:
    - for: reconfigure-confirm
      if: {file: '^log_dest\s'}
      unless: {file: '^log_dest\s+(file\s+/dev/)?std(out|err)$'}
      message: Mosquitto confirms a reload in its log, which is not on stdout or stderr; add the line log_dest stdout
    - for: reconfigure-confirm
      if: &types {file: '^log_type\s'}
      unless: {command: &verbose ' (-v|--verbose)( |$)', file: '^log_type\s+(all|information)$'}
      message: the log_type lines hide the confirmation of a reload; add the line log_type information
    - for: reconfigure-confirm
      if: *types
      unless: {command: *verbose, file: '^log_type\s+(all|error)$'}
      message: the log_type lines hide the error of a failed reload; add the line log_type error
    - for: reconfigure-confirm
      if: {file: '^log_timestamp_format\s.*%[aAbBchprZ]'}
      unless: {file: '^log_timestamp\s+false$'}
      message: log_timestamp_format adds words to the line that confirms a reload; use only numbers in that format
    - for: check
      before: "2"
      message: the check needs Mosquitto 2; use a later image
example: {image: "eclipse-mosquitto:2.0", file: mosquitto.conf}
tested-version: 2.0.20
reload-cost: Clients stay connected, unless the new files no longer admit them.
notes: |
  The project runs a single broker, because Mosquitto does not share messages between brokers. The check needs
  Mosquitto 2. It finds typos, and also a missing certificate, password file or ACL file.

  - Keep the log on stderr or stdout, and include the types `error` and `information` if you set `log_type`.
  - [Put the `password_file` in a Secret](../how-to/operate-a-project.md#add-a-password). To reload an `acl_file`, add
    `--file acl`.
  - With `persistence true`, set `persistence_location /mosquitto/data/`, which is on the claim.
  - Each reload of Mosquitto 2.0 resets `max_connections`, `max_qos` and `max_topic_alias`. If your file sets one of
    them, every edit restarts the broker.
