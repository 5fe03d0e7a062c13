# Shared variables and functions for the hooks. When the leader or the members change, kubesup re-renders this file and
# runs hooks/reconfigure.
data=${REDIS_DATA:-"{{pkg.svc_data_path}}"}
is_leader={{#if svc.me.leader}}yes{{else}}no{{/if}}
term={{kube.leader.term}}
replicas={{default 3 kube.replicas}}
# The leader's host and port. If the group has no leader, this is an unused address.
leader="{{#if svc.leader}}{{svc.leader.sys.ip}} {{svc.leader.cfg.port}}{{else}}127.0.0.1 1{{/if}}"
# The other members that are not terminating, one on each line: Pod name, host and port.
peers="{{#each kube.endpoints as |member|}}{{#unless (or member.terminating (eq member.name @root.kube.pod.name))}}
{{member.name}} {{member.addresses.[0]}} {{default @root.cfg.port member.ports.redis}}{{/unless}}{{/each}}"

# Redis accepts each word of REDIS_PASSWORDS. The hooks and the replicas send the first word.
read -r password _ <<END
${REDIS_PASSWORDS:-}
END
[ -z "$password" ] || export REDISCLI_AUTH="$password"

# With --user, a server that needs no password accepts any password.
redis() { redis-cli --user default -h {{sys.ip}} -p {{cfg.port}} "$@"; }

# Runs a Redis command and fails unless the reply is OK. redis-cli exits with status 0 even after an error reply.
redis_ok() {
  reply=$(redis "$@" 2>&1)
  case $reply in OK*) ;; *) echo "$1 $2: $reply" >&2; return 1 ;; esac
}

# Prints the part of redis.conf that only a start can load. Omits comments, and the values that hooks/reconfigure sets.
startup_settings() {
  sed -E '/^(#|$)/d; s/^(maxmemory|maxmemory-policy|save|min-replicas-to-write) .*/\1/' {{pkg.svc_config_path}}/redis.conf
}

# Prints a replication position as one number. The high bits are the term of the last leader whose writes are in the
# data. The low bits are the replication offset. The term takes precedence, because a partitioned leader can have a
# higher offset from writes that were never replicated.
position() { # term offset
  [ "$1" -lt 65536 ] || set -- 65535 "$2"
  echo $((($1 << 47) + $2))
}

# Prints the position of a running Redis server. Prints no output if the query times out or Redis is still loading.
# Fails if the server rejects the password.
position_of() { # host port
  replies=$(printf 'GET kubesup:term\nINFO replication\n' |
    timeout "${query_timeout:-0.5}" redis-cli --user default -h "$1" -p "$2" 2>/dev/null | tr -d '\r')
  data_term=$(echo "$replies" | sed -n 1p)
  offset=$(echo "$replies" | sed -n 's/^master_repl_offset:\([0-9]*\)$/\1/p')
  case $data_term in NOAUTH*) return 1 ;; *[!0-9]*) return 0 ;; esac
  [ -z "$offset" ] || position "${data_term:-0}" "$offset"
}

# Calls a function with the host and port of each other member, in parallel. Prints -1 for each call that fails.
each_peer() { # function
  echo "$peers" | {
    while read -r pod host port; do
      [ -z "$pod" ] || "$1" "$host" "$port" || echo -1 &
    done
    wait
  }
}

# Prints the position of each other member that responds, one on each line, or -1 if the member rejects the password.
peer_positions() { each_peer position_of; }

# Reads positions, and prints how many members have reached the given position.
count_at() { # position
  count=0
  while read -r reached; do [ "${reached:--1}" -lt "$1" ] || count=$((count + 1)); done
  echo "$count"
}
