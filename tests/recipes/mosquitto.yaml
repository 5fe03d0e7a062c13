image:
  Entrypoint: [/docker-entrypoint.sh]
  Cmd: [/usr/sbin/mosquitto, -c, /mosquitto/config/mosquitto.conf]
  ExposedPorts: {1883/tcp: {}}
  Volumes: {/mosquitto/data: {}, /mosquitto/log: {}}
replace:
  "/docker-entrypoint.sh, ": ""
  listener 1883: listener $PORT 127.0.0.1
  ":1883": :$PORT
files:
  mosquitto.conf: |
    $REQUIRED
    allow_anonymous true
    acl_file $FILES/acl.conf
    persistence true
    persistence_location $DATA/
    $INSERT
    listener $PORT_2 127.0.0.1
    certfile $FILES/tls.crt
    keyfile $FILES/tls.key
  acl.conf: |
    topic v/1
    topic c/#
    user alice
    topic a
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
# MQTT 5: connect, subscribe to v/#, and publish to v/1 and v/2. The ACL admits one of the messages.
probe:
  send: "\x10\x0d\0\x04MQTT\x05\x02\0\0\0\0\0\x82\x09\0\x01\0\0\x03v/#\0\
    \x30\x0f\0\x03v/1\0version-1\x30\x0f\0\x03v/2\0version-2"
  match: version-\d
# CONNACK has the result of the login, and the broker's limits.
settings: &connack
  send: "\x10\x0e\0\x04MQTT\x05\x02\0\0\0\0\x01s"
  match: (?s)\x20.+
edits:
  - {name: ACL, replace: {topic v/1: topic v/2, user alice: user bob}, expect: reload, shows: version-2}
  - {name: comment and indentation, replace: {persistence true: "# listener 1\n  persistence true"}, expect: reload}
  - name: anonymous access
    replace: {allow_anonymous true: allow_anonymous false}
    expect: reload
    probe: *connack
    shows: "\0\x87"
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-2
  - {name: limit, insert: max_keepalive 10, expect: restart, message: max_keepalive, shows: "\x13\0\n"}
  - {name: limit that a reload resets, insert: max_qos 1, expect: restart, message: max_qos, shows: "$\x01"}
  - name: IPv6 and Unix listeners
    insert: "listener $PORT_3 ::1\nsocket_domain ipv6\nlistener 0 $DATA/socket"
    expect: restart
    message: listener
    probe: {run: "ss -Hltn sport = :$PORT_3"}
    shows: "[::1]"
  - {name: wrong address, insert: listener $PORT_3 192.0.2.1, expect: failed, message: Cannot assign requested address}
  - name: typo in log_dest
    replace: {allow_anonymous true: "allow_anonymous false\nlog_dest stdrr"}
    expect: rejected
    message: Invalid log_dest value (stdrr)
  - {name: unknown setting, insert: typo 1, expect: rejected, message: Unknown configuration variable "typo"}
  - {name: typo in the ACL, replace: {topic a: topc a}, expect: rejected, message: Invalid line in acl_file}
  - name: invalid certificate
    replace: {$CERTIFICATE_1: text}
    expect: rejected
    message: Unable to load server certificate
    without-check: Error when reloading certificate
  - name: bridge without a topic
    insert: "connection other\naddress 127.0.0.1:$PORT_3"
    expect: rejected
    message: no topics defined
# Each client subscribes to its own topic, and receives what it publishes there.
clients:
  session:
    - {send: "\x10\x0d\0\x04MQTT\x05\x02\0\0\0\0\0\x82\x0a\0\x01\0\0\x04c/$ID\0", match: \x90}
  request: {send: "\x30\x0e\0\x04c/$ID\0message", match: message}
# These client IDs are in the log.
forgeries:
  - {send: "\x10\x21\0\x04MQTT\x05\x02\0\0\0\0\x141: Reloading config.", match: \x20, logged: "1: Reloading config."}
  - {send: "\x10\x20\0\x04MQTT\x05\x02\0\0\0\0\x131: Error found at x", match: \x20, logged: "1: Error found at x"}
lines:
  restart:
    - listener 1884
    - protocol websockets
    - mount_point a/
    - max_connections 5
    - maximum_qos 1
    - max_topic_alias 3
    - max_inflight_messages 5
    - max_queued_messages 5
    - max_packet_size 999
    - retain_available false
    - per_listener_settings true
    - password_file /passwords
    - psk_file /keys
    - auto_id_prefix a
    - require_certificate true
    - persistence_file other.db
    - connection other
    - 'topic # both'
    - plugin /plugin.so
    - user other
    - pid_file /pid
    - include_dir /conf.d
    - a_future_setting 1
  reload:
    - allow_anonymous false
    - allow_zero_length_clientid false
    - allow_duplicate_messages true
    - autosave_interval 60
    - autosave_on_changes true
    - clientid_prefixes a
    - connection_messages false
    - log_dest stdout
    - log_facility 5
    - log_timestamp false
    - 'log_timestamp_format %Y-%m-%dT%H:%M:%S'
    - log_type all
    - message_size_limit 100
    - persistent_client_expiration 1d
    - queue_qos0_messages true
    - sys_interval 5
    - upgrade_outgoing_qos true
    - '#max_connections 5'
