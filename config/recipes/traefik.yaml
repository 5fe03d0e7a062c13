title: Traefik
summary: It reloads, and its clients stay connected.
images: [traefik]
files:
  dynamic.yml: /etc/traefik/dynamic.yml
  "*": /etc/traefik/
command: [sh, traefik.sh, run, "{{file}}", traefik, "--entrypoints.web.address=:{{port}}",
  "--entrypoints.traefik.address=127.0.0.1:8082", --ping.manualrouting, --log.nocolor]
health-check: http://pod-ip:{{port}}/healthz
reconfigure: exec:sh traefik.sh reload {{file}} 127.0.0.1:8082
reconfigure-error: '^\d{4}-\S+ ERR (Error while building configuration |error="([^"\\]|\\.)*" (entryPointName=\S+ )?routerName=\S+@file$)'
restart-if-changed: |
  files: traefik.yml, traefik.yaml, traefik.toml
  ignore: [ \t]+#([^"\n]|"[^"\n]*")*$
  settings: *
scripts:
  traefik.sh: |
    #!/bin/sh
    # Runs Traefik, and reloads it with a confirmation.
    #
    #   traefik.sh run FILE traefik FLAG...
    #   traefik.sh reload FILE ADDRESS
    #
    # Traefik logs nothing after a reload, but it loads all files of a directory or none. Each reload therefore adds a
    # route with a new path to the user's files. Once Traefik serves that route at ADDRESS, it serves those files too.
    set -eu
    action=$1 files=$(dirname "$2") dir=${0%/files/*}/var/traefik
    shift 2

    mkdir -p "$dir"
    rm -f "$dir"/*.yml "$dir"/*.yaml "$dir"/*.toml
    for file in "$files"/*.yml "$files"/*.yaml "$files"/*.toml; do
      # traefik.yml is the static configuration.
      case ${file##*/} in traefik.yml | traefik.yaml | traefik.toml) continue ;; esac
      if [ -f "$file" ]; then ln -s "$file" "$dir"; fi
    done

    if [ "$action" = run ]; then
      echo $$ >"$dir/pid"
      exec "$@" --providers.file.directory="$dir" --providers.file.watch=false
    fi

    read -r id </proc/sys/kernel/random/uuid
    cat >"$dir/kubesup-reload.yml" <<END
    http:
      routers:
        kubesup-reload: {rule: "Path(\`/$id\`)", entryPoints: [traefik], service: ping@internal}
    END
    kill -HUP "$(cat "$dir/pid")"
    # kubesup ends the wait if Traefik logs an error, or after reconfigure-timeout.
    until no_proxy='*' http_proxy= wget -q -O /dev/null "http://$1/$id" 2>/dev/null; do sleep 0.1; done
required-lines: |
  http:
    routers:
      health:
        rule: Path(`/healthz`)
        service: ping@internal
example: {image: traefik, file: dynamic.yml}
tested-version: 3.7.1
reload-cost: No request fails, and clients stay connected.
notes: |
  Traefik has no test command, and logs nothing after a reload. The recipe's script confirms each reload with a request.
