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
reconfigure: exec:sh reload.sh {{file}} -t 60
confirming-commands: [varnishreload]
restart-if-changed: none
scripts:
  reload.sh: |
    #!/bin/sh
    # Switches Varnish to a file, and fails if Varnish refuses it. The flags are those of varnishadm.
    #
    #   reload.sh FILE FLAG...
    #
    # The varnishreload of Varnish 7.1 cannot wait longer than 5 seconds for the compiler.
    set -eu
    file=$1 name=reload_$(date +%s)_$$
    shift
    varnishadm "$@" vcl.load "$name" "$file"
    varnishadm "$@" vcl.use "$name"
    # Older versions would accumulate. The edit is in effect even if one of them remains.
    for old in $(varnishadm "$@" vcl.list | awk '$1 == "available" && $NF ~ /^reload_/ { print $NF }'); do
      varnishadm "$@" vcl.discard "$old" || true
    done
required-lines: |
  sub vcl_recv {
    if (req.url == "/healthz") { return (synth(200)); }
  }
adoption:
  requirements:
    - for: reconfigure
      if: {command: 'varnish(d|-entrypoint)( [^;&|]*)? -n'}
      message: >-
        the reload does not know the directory in the flag -n; remove the flag, or pass --reconfigure with exec:varnishreload
        and the same -n
    - for: reconfigure
      if: {command: ' -T ?none\b'}
      message: the reload needs the management interface; remove -T none from the command
    - for: check
      if: {command: ' -p ?(vcl|vmod)_path='}
      message: the check lacks the command's vcl_path or vmod_path; pass --check with varnishd -C and the same -p and -f
example: {image: varnish, file: default.vcl}
tested-version: "7.1"
reload-cost: No request fails, and idle connections stay open.
notes: |
  Put the required subroutine before your own `vcl_recv`. Varnish then responds to the health check itself, so that an
  outage of the backend does not take the cache out of service.

  A reload applies the whole file, but objects that are already in the cache keep their lifetime and their headers
  until they expire. To drop them earlier, run `varnishadm ban 'obj.status != 0'` in each Pod.

  The ports and the size of the cache are not in the file. You change them in `deployment.yaml`, which replaces the
  Pods.
