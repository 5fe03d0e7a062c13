#!/usr/bin/env bash
# Adds kubesup to a running nginx Deployment with one label and two annotations. The Pod has no service account token, and
# the namespace enforces the restricted Pod Security Standard. Called by tests/node/run.sh.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${KUBESUP_VERSION:?}"
k() { "$KUBECTL" --namespace=injection "$@"; }
fail() {
  echo "FAILED: $*" >&2
  k get pods -o wide >&2 || true
  k logs --selector=app=web --tail=40 >&2 || true
  k get events --sort-by=.lastTimestamp 2>/dev/null | tail -n 12 >&2 || true
  exit 1
}
passed=0
pass() { passed=$((passed + 1)); echo "ok $passed - $*"; }
await() { # DESCRIPTION SECONDS CONDITION
  local deadline=$((SECONDS + $2))
  until eval "$3" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "timed out after $2 s waiting until $1"
    sleep 0.1
  done
}
dir=$NODE_WORK/injection
mkdir -p "$dir"
k create namespace injection >/dev/null
k label namespace injection pod-security.kubernetes.io/enforce=restricted >/dev/null
"$KUBECTL" apply -f "${NODE_RELEASE:?}/install.yaml" >/dev/null

# Writes the ConfigMap. nginx does not read the template and the binary file, but kubesup watches them.
configure() { # GREETING
  cat >"$dir/nginx.conf" <<CONF
pid /tmp/nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path /tmp/body; proxy_temp_path /tmp/proxy; fastcgi_temp_path /tmp/fastcgi;
  uwsgi_temp_path /tmp/uwsgi; scgi_temp_path /tmp/scgi;
  server {
    listen 8080;
    listen 8443 ssl;
    ssl_certificate /etc/tls/tls.crt;
    ssl_certificate_key /etc/tls/tls.key;
    location / { return 200 $1; }
  }
}
CONF
  printf '\000\377\376%s' "$1" >"$dir/logo.bin"
  k create configmap web --from-file="$dir/nginx.conf" --from-file="$dir/logo.bin" \
    --from-literal='alert.tmpl={{ $value | humanize }} {{' --dry-run=client -o yaml | k apply -f - >/dev/null
}
# Writes a new certificate to NAME.crt and to the Secret.
renew() { # NAME
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj "/CN=$1" -addext subjectAltName=DNS:web \
    -keyout "$dir/$1.key" -out "$dir/$1.crt" 2>/dev/null
  k create secret tls web-tls --cert="$dir/$1.crt" --key="$dir/$1.key" --dry-run=client -o yaml | k apply -f - >/dev/null
}
configure first
renew old
k apply -f - >/dev/null <<'WORKLOAD'
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: nginx
          image: docker.io/library/nginx:node
          args: [-c, /etc/web/nginx.conf, -g, daemon off;, -e, stderr]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1}
          volumeMounts: [{name: config, mountPath: /etc/web}, {name: tls, mountPath: /etc/tls}, {name: tmp, mountPath: /tmp}]
      volumes: [{name: config, configMap: {name: web}}, {name: tls, secret: {secretName: web-tls}}, {name: tmp, emptyDir: {}}]
WORKLOAD
k rollout status deployment/web --timeout=60s >/dev/null || fail "nginx does not start without kubesup"

# The API server loads a new policy asynchronously.
await "the policy is active" 30 '"$KUBECTL" run probe --image=probe --labels=kubesup.dev/inject=true --dry-run=server -o yaml --command -- true |
  grep -e --no-cluster'
k patch deployment web --type=merge -p '{"spec": {"template": {"metadata": {
  "labels": {"kubesup.dev/inject": "true"},
  "annotations": {"kubesup.dev/entrypoint": "/usr/sbin/nginx", "kubesup.dev/reconfigure": "signal:HUP"}}}}}' >/dev/null
k rollout status deployment/web --timeout=90s >/dev/null || fail "nginx does not start under kubesup"
pod=$(k get pods --selector=kubesup.dev/inject -o 'jsonpath={.items[0].metadata.name}')
field() { k get pod "$pod" -o "jsonpath={$1}"; }
in_pod() { k exec "$pod" -- "$@"; }
address=$(field .status.podIP)
[ "$(in_pod /bin/cat /proc/1/comm)" = kubesup ] || fail "PID 1 is not kubesup"
in_pod /bin/sh -c '[ ! -e /var/run/secrets/kubernetes.io ]' || fail "the Pod has a service account token"
watched=$(field '.metadata.annotations.inject\.kubesup\.dev/watched')
[ "$watched" = /etc/web,/etc/tls ] || fail "the policy watches $watched"
pass "one label and two annotations run nginx under kubesup, in a restricted Pod without a token"

page() { curl -fsS --max-time 5 "http://$address:8080/"; }
secure_page() { curl -fsS --max-time 5 --cacert "$dir/$1.crt" --resolve "web:8443:$address" https://web:8443/; } # TRUSTED_CERTIFICATE
processes() { echo "$(field .metadata.uid) $(field '.status.containerStatuses[0].restartCount') $(in_pod /bin/cat /tmp/nginx.pid)"; }
# A Pod update makes the kubelet refresh the volumes. Without an update, the kubelet takes up to 90 s.
sync_volumes() { k annotate pod "$pod" --overwrite "sync=$RANDOM" >/dev/null; }
[ "$(secure_page old)" = first ] || fail "nginx does not serve the first certificate"
before=$(processes)
: >"$dir/requests"
until [ -e "$dir/stop" ]; do
  if page >/dev/null 2>>"$dir/errors" && curl -fsSk --max-time 5 "https://$address:8443/" >/dev/null 2>>"$dir/errors"; then
    echo ok
  else
    echo failed
  fi
  sleep 0.02
done >>"$dir/requests" &
load=$!
trap 'touch "$dir/stop"' EXIT

configure second
await "nginx serves the edit" 120 '[ "$(page)" = second ] || { sync_volumes; sleep 1; false; }'
pass "nginx reloads after a ConfigMap edit, next to a file with {{ and a binary file"
renew new
await "nginx serves the renewed certificate" 120 'secure_page new || { sync_volumes; sleep 1; false; }'
pass "nginx serves a renewed certificate"

# Keep the load running during the repeated signal that follows two rapid reloads.
sleep 6
touch "$dir/stop"
wait $load
requests=$(wc -l <"$dir/requests")
[ "$requests" -ge 20 ] || fail "the client sent only $requests requests"
! grep -q failed "$dir/requests" || fail "requests failed: $(sort "$dir/errors" | uniq -c)"
[ "$(processes)" = "$before" ] || fail "nginx restarted: $before became $(processes)"
[ "$(field '.status.containerStatuses[0].restartCount')" = 0 ] || fail "the container restarted"
in_pod /kubesup-image/bin/kubesup history >"$dir/history" || fail "kubesup history failed"
grep -q "watched files changed" "$dir/history" || fail "the history lacks the changes: $(cat "$dir/history")"
pass "no restart and no failure in $requests pairs of HTTP and HTTPS requests"
k delete deployment web --cascade=foreground --wait >/dev/null
