# The control for examples/redis, in the style of the common charts. Each Pod has Redis and a Sentinel, and announces the
# address of its own Service. failover_trial.py creates those Services, and the ConfigMap `addresses` that lists them.
apiVersion: v1
kind: ConfigMap
metadata: {name: redis-config}
data: {maxmemory: 64mb}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: scripts}
data:
  common.sh: |
    me=$(echo "$ADDRESSES" | cut -d' ' -f$((${HOSTNAME##*-} + 1)))
    # Prefers a running Sentinel, then this Pod's saved state, and then the first Pod.
    master() {
      {
        for address in $ADDRESSES; do
          [ "$address" = "$me" ] || timeout 2 redis-cli -h "$address" -p 26379 SENTINEL get-master-addr-by-name redis
        done
        grep '^sentinel monitor' /data/sentinel.conf | cut -d' ' -f4
        echo "${ADDRESSES%% *}"
      } 2>/dev/null | sed -n 1p
    }
    is_master() { redis-cli ROLE | grep -qx master; }
  redis.sh: |
    . /scripts/common.sh
    master=$(master)
    cat >/data/redis.conf <<END
    dir /data
    protected-mode no
    appendonly yes
    maxmemory $maxmemory
    repl-diskless-sync-delay 0
    replica-announce-ip $me
    END
    [ "$master" = "$me" ] || echo "replicaof $master 6379" >>/data/redis.conf
    exec redis-server /data/redis.conf
  sentinel.sh: |
    . /scripts/common.sh
    [ -s /data/sentinel.conf ] || cat >/data/sentinel.conf <<END
    sentinel myid $(echo "$HOSTNAME" | sha1sum | cut -c1-40)
    sentinel announce-ip $me
    sentinel monitor redis $(master) 6379 2
    sentinel down-after-milliseconds redis 5000
    sentinel failover-timeout redis 15000
    END
    exec redis-sentinel /data/sentinel.conf
  # A master that stops gracefully pauses writes and requests a failover. Both containers wait for the result.
  stop.sh: |
    . /scripts/common.sh
    is_master || exit 0
    if [ "$1" = redis ]; then
      redis-cli CLIENT PAUSE 15000 WRITE
      redis-cli -p 26379 SENTINEL FAILOVER redis
    fi
    deadline=$(($(date +%s) + 10))
    while [ "$(master)" = "$me" ] && [ "$(date +%s)" -lt "$deadline" ]; do sleep 0.5; done
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  serviceName: redis
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      securityContext: {fsGroup: 65534}
      containers:
        - name: redis
          image: sentinel:node
          command: [sh, /scripts/redis.sh]
          envFrom: &environment [{configMapRef: {name: addresses}}, {configMapRef: {name: redis-config}}]
          volumeMounts: &mounts [{name: data, mountPath: /data}, {name: scripts, mountPath: /scripts}]
          lifecycle: {preStop: {exec: {command: [sh, /scripts/stop.sh, redis]}}}
          readinessProbe:
            exec: {command: [sh, -c, "redis-cli ROLE | grep -qxE 'master|connected'"]}
            # The Sentinels must discover a replica before a rolling update continues.
            initialDelaySeconds: 10
            timeoutSeconds: 5
          livenessProbe:
            exec: {command: [redis-cli, PING]}
            timeoutSeconds: 5
            terminationGracePeriodSeconds: 5
        - name: sentinel
          image: sentinel:node
          command: [sh, /scripts/sentinel.sh]
          # Sentinel needs about 10m, but sometimes spins on a socket that reports EPOLLERR.
          resources: {requests: {cpu: "0"}, limits: {cpu: 100m}}
          envFrom: *environment
          volumeMounts: *mounts
          lifecycle: {preStop: {exec: {command: [sh, /scripts/stop.sh, sentinel]}}}
      volumes: [{name: scripts, configMap: {name: scripts}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
