title: Varnish
summary: It reloads, and keeps its cache.
images: [varnish]
files:
  default.vcl: /etc/varnish/default.vcl
  "*": /etc/varnish/
ports: [80]
# These are the flags that the image's entrypoint uses by default.
chart-command: [docker-varnish-entrypoint, varnishd, -F, -a, "http=:{{port}},HTTP", -a, "proxy=:8443,PROXY",
  -p, feature=+http2, -s, "malloc,100M", -f, "{{file}}"]
health-check: http://pod-ip:{{port}}/healthz
check: varnishd -C -f {{file}}
# The command fails if Varnish refuses the file. -m 1 discards older versions, which would otherwise accumulate.
reconfigure: exec:varnishreload -m 1 {{file}}
restart-if-changed: none
required-lines: |
  sub vcl_recv {
    if (req.url == "/healthz") { return (synth(200)); }
  }
example: {image: varnish, file: default.vcl}
tested-version: "7.1"
reload-cost: None of 3,622 requests failed during 2 reloads, and idle connections stayed open.
notes: |
  Put the required subroutine before your own `vcl_recv`. Varnish then responds to the health check itself, so that an
  outage of the backend does not take the cache out of service.

  A reload applies the whole file, but objects that are already in the cache keep their lifetime and their headers
  until they expire. To drop them earlier, run `varnishadm ban 'obj.status != 0'` in each Pod.

  The ports and the size of the cache are not in the file. You change them in `deployment.yaml`, which replaces the
  Pods.
