set -a && . {{pkg.svc_config_path}}/etcd.env && set +a
url=$ETCD_INITIAL_ADVERTISE_PEER_URLS
has_data() { [ -d "$ETCD_DATA_DIR/member/wal" ] && [ ! -e "$ETCD_DATA_DIR/removed" ]; }
# Reads the member list, and this Pod's line in it: "ID, STATUS, NAME, PEER_URL, CLIENT_URL, IS_LEARNER".
# Fails if no member is ready.
query() { me=unknown && members=$(etcdctl member list) && me=$(echo "$members" | sed -n "\|$url|p"); }
