#!/usr/bin/env bash
# Serves the DNS names of Services and of their Pods on the node's address, until the node stops. Pods must select this
# server with dnsConfig. The records follow the EndpointSlices, as in a cluster's DNS server.
set -euo pipefail
: "${KUBECTL:?}" "${KUBECONFIG:?}" "${NODE_WORK:?}"
hosts=$NODE_WORK/conf/hosts
records='{{range $o := .items}}{{$ns := $o.metadata.namespace}}
  {{- if eq $o.kind "Service"}}{{if ne $o.spec.clusterIP "None"}}{{$o.spec.clusterIP}} {{$o.metadata.name}}.{{$ns}}.svc.cluster.local{{"\n"}}{{end}}
  {{- else if $o.endpoints}}{{range $o.endpoints}}{{if and .hostname .conditions.ready}}
    {{- index .addresses 0}} {{.hostname}}.{{index $o.metadata.labels "kubernetes.io/service-name"}}.{{$ns}}.svc.cluster.local{{"\n"}}
  {{- end}}{{end}}{{end}}{{end}}'
touch "$hosts"
dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --addn-hosts="$hosts" --local=/#/ \
  --listen-address=192.168.199.1 --bind-interfaces &
server=$!
"$KUBECTL" get endpointslices --all-namespaces --watch -o name | while read -r _; do
  # One update covers all pending events.
  while read -r -t 0.01 _; do :; done
  "$KUBECTL" get services,endpointslices --all-namespaces -o go-template="$records" >"$hosts.new"
  mv "$hosts.new" "$hosts"
  kill -HUP $server
done
