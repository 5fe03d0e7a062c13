# shellcheck shell=bash
# Deploys examples/haproxy or examples/nginx in front of a backend, and sends requests through the example's Service.
# Sourced by tests/node/edits.sh. Requires the images haproxy:node and nginx:node.
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}" "${NODE_KUBESUP:?}"
work=$NODE_WORK/proxies
mkdir -p "$work"
window=5
interval=0.2
# Several proxies run concurrently, so show only the logs of the current proxy.
diagnose() {
  k get pods -o wide
  show_logs -l "app.kubernetes.io/name=${proxy:-}"
}
now_ms() { date +%s%3N; }

# The backend does not run kubesup. It responds with its Pod's name, and /stream is a download that takes many minutes.
deploy_backend() {
  k apply -f - >/dev/null <<'BACKEND'
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  nginx.conf: |
    daemon off;
    pid /tmp/pid;
    events {}
    http {
      access_log off;
      client_body_temp_path /tmp/1; proxy_temp_path /tmp/2; fastcgi_temp_path /tmp/3; uwsgi_temp_path /tmp/4; scgi_temp_path /tmp/5;
      server {
        listen 8080;
        location / { return 200 $hostname; }
        location /stream { alias /usr/sbin/nginx; limit_rate 1k; }
      }
    }
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          image: docker.io/library/nginx:node
          args: [-e, stderr, -c, /etc/web/nginx.conf]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
          lifecycle: {preStop: {sleep: {seconds: 10}}}
          volumeMounts: [{name: config, mountPath: /etc/web}, {name: tmp, mountPath: /tmp}]
      volumes: [{name: config, configMap: {name: web}}, {name: tmp, emptyDir: {}}]
BACKEND
  k rollout status deployment/web --timeout=120s >/dev/null || fail "the backend did not start"
  create_client_network
  # Create both certificates now, so that the clients trust the renewed certificate too.
  for name in first renewed; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj "/O=$name/CN=haproxy" \
      -addext subjectAltName=DNS:haproxy -keyout "$work/$name.key" -out "$work/$name.crt" 2>/dev/null
  done
  cat "$work"/{first,renewed}.crt >"$work/trusted.crt"
  install_certificate first
  install -m 755 "$NODE_KUBESUP" "$work/kubesup"
  k apply -f "$root/manifests/components/rollout/policy.yaml" >/dev/null
}
install_certificate() { # NAME
  k create secret tls haproxy-tls --cert="$work/$1.crt" --key="$work/$1.key" --dry-run=client -o yaml | k apply -f - >/dev/null
}

# The remaining functions act on the program that $proxy names.

# Sets the proxy's rules. Each response has a header with the Pod and the name of the edit.
edit() { # NAME [RULE]
  local header=
  case $proxy in
    haproxy) header="http-after-response set-header X-Edit \\\"%[hostname] $1\\\"" ;;
    nginx) header="add_header X-Edit \\\"\$hostname $1\\\" always;" ;;
  esac
  k patch configmap "$proxy-config" --type=merge -p "{\"data\": {\"config.yaml\": \"edit: $1\\nrules: |\\n  $header\\n  ${2:-}\\n\"}}" >/dev/null
}
await_rollout() { "$NODE_KUBESUP" rollout status "deployment/$proxy" --wait --timeout 2m >"$work/$proxy.status" 2>&1; }
# Fails if no Pod exists. Assign the output to a variable, because `for` and `[` ignore the failure.
pods() { k get pods -l "app.kubernetes.io/name=$proxy" -o 'jsonpath={range .items[*]}{.metadata.name}{"\n"}{end}' | grep .; }
address_of() { k get pod "$1" -o 'jsonpath={.status.podIP}'; }

# Copies the example to $work/$proxy, where a test can change it.
copy_example() {
  cp -r "$root/examples/$proxy" "$work/$proxy"
  if [ "$proxy" = nginx ]; then
    sed -i 's|listen {{cfg.port}};|& {{cfg.rules}}|' "$work/nginx/config/nginx.conf"
  fi
}
# Deploys three replicas of $work/$proxy with the edit "first". Host paths replace the files that a Dockerfile copies.
deploy_proxy() { # [ANNOTATIONS], as the entries of a YAML flow mapping
  local package=$work/$proxy manifest
  chmod -R a+rX "$package"
  manifest=$(cat "$package/deployment.yaml")
  k patch --local -f - -o yaml -p "
spec:
  replicas: 3
  template:
    metadata:
      annotations: {kubesup.dev/stability-window: ${window}s, ${1:-}}
    spec:
      containers:
        - name: $proxy
          image: docker.io/library/$proxy:node
          command: [/bin/kubesup]
          volumeMounts:
            - {name: binary, mountPath: /bin/kubesup, readOnly: true}
            - {name: package, mountPath: /$proxy, readOnly: true}
      volumes: [{name: binary, hostPath: {path: '$work/kubesup'}}, {name: package, hostPath: {path: '$package'}}]
" <<<"$manifest" >"$package/deployment.yaml"
  k apply -f "$package/config-map.yaml" >/dev/null
  edit first
  rm "$package/config-map.yaml"
  k apply -f "$package" >/dev/null
  k rollout status "deployment/$proxy" --timeout=120s >/dev/null || fail "$proxy did not start"
  await_rollout || fail "the first revision did not become stable: $(cat "$work/$proxy.status")"
  # Clients must not connect before the Service's iptables rules exist. tests/node/rollout.sh explains why.
  service=$(k get service "$proxy" -o 'jsonpath={.spec.clusterIP}')
  await "the iptables rules of $proxy exist" 30 '[ "$(iptables-save -t nat | grep -c -- "\"default/$proxy:http\" .*-j DNAT")" = 3 ]'
}

# Starts a client that opens a new connection for each request, up to 25 times per second. Appends a line for each
# request to $work/$proxy.requests: the curl exit status, the HTTP status, the Pod, the edit and any error message.
start_client() { # SCHEME
  # curl writes a line in pieces. grep joins the pieces, so that the lines of different clients do not mix.
  ip netns exec client curl --silent --rate 25/s --max-time 10 --header 'Connection: close' --output /dev/null \
    --connect-to "::$service:" --cacert "$work/trusted.crt" --no-sessionid \
    --write-out '%{stderr}%{exitcode} %{http_code} %header{x-edit} %{errormsg}\n' "$1://$proxy/?[1-1000000]" \
    2> >(grep --line-buffered '' >>"$work/$proxy.requests") &
  clients+=($!)
}
# Starts a new measurement. requests prints only the requests that finish afterward.
mark() { marked=$(wc -l <"$work/$proxy.requests"); }
requests() { tail -n "+$((marked + 1))" "$work/$proxy.requests"; }
failures() { requests | awk '$1 != 0 || $2 != 200'; }
start_load() { # COMMAND..., each of which starts a client
  local command
  clients=() marked=0
  : >"$work/$proxy.requests"
  for command in "$@"; do $command; done
  await "the clients send requests" 30 '[ "$(requests | wc -l)" -ge 10 ]'
}
stop_load() {
  local client
  # With several PIDs, kill succeeds if any of the processes exists.
  for client in "${clients[@]}"; do kill "$client" || fail "a client exited early"; done
}

# Replaces the library's function, to count the requests of each test.
pass() { echo "ok - $proxy: $* ($(requests | wc -l) requests, $(failures | wc -l) failed)"; mark; }
pods_with() { requests | awk -v edit="$1" '$4 == edit { print $3 }' | sort -u; } # EDIT
proxy_containers() { containers -l "app.kubernetes.io/name=$proxy"; }
# Waits until new requests have reached every Pod, and every Pod has responded with the edit.
await_serving() { # EDIT
  # shellcheck disable=SC2034 # A condition of `await` uses `all`.
  local marked all
  mark
  await "every Pod serves the edit $1" 60 'all=$(pods | sort) && [ "$(pods_with '"$1"')" = "$all" ]'
}
assert_no_failures() { [ -z "$(failures)" ] || fail "requests failed during $1: $(failures | sort | uniq -c)"; }
assert_rollout_fails() { # REASON
  local status=0
  await_rollout || status=$?
  [ $status = 1 ] && grep -qF "$1" "$work/$proxy.status" ||
    fail "expected a failure with \"$1\", but rollout status exited with status $status: $(cat "$work/$proxy.status")"
}

good_edit() {
  local before
  before=$(proxy_containers)
  edit good
  await_rollout || fail "the good edit was not rolled out: $(cat "$work/$proxy.status")"
  await_serving good
  assert_no_failures "a good edit"
  [ "$(proxy_containers)" = "$before" ] || fail "the edit restarted a container"
  pass "a good edit reaches every Pod without a failed request"
}

# Deletes a Pod, and waits until all Pods, including its replacement, serve an edit.
replace_pod() { # POD EDIT
  k delete pod "$1" --timeout=60s >/dev/null
  await "a new Pod exists" 30 '[ "$(pods | wc -l)" = 3 ]'
  await_serving "$2"
}
