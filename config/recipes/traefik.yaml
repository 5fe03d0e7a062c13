title: Traefik
summary: It reloads, and its clients stay connected.
images: [traefik]
files:
  dynamic.yml: /etc/traefik/dynamic.yml
  "*": /etc/traefik/
ports: [80]
command: [sh, traefik.sh, run, "{{file}}", traefik, "--entrypoints.web.address=:{{port}}",
  "--entrypoints.traefik.address=127.0.0.1:8082", --api, --ping.manualrouting, --log.nocolor]
health-check: http://pod-ip:{{port}}/healthz
reconfigure: exec:sh traefik.sh reload {{file}} 127.0.0.1:8082 8
reconfigure-confirm: 'line:^traefik\.sh: the files are in effect$'
# Traefik keeps its routes after the first error. After the others, it skips one router or certificate. The end of each
# message is part of the pattern, because a line of the access log can start with a header.
reconfigure-error: '^\d{4}-\S+ ERR (Error while building configuration .* providerName=file|error=("([^"\\]|\\.)*"|\S+) entryPointName=\S+ routerName=\S+@file|(EntryPoint doesn.t exist|Router uses a nonexistent certificate resolver) .* routerName=\S+@file|Unable to parse certificate .*"|Error while creating certificate store .* tlsStoreName=\S+|Error during the build of the default TLS configuration .* entryPointName=\S+)$'
# A reload applies the whole dynamic configuration, and no line of the static configuration.
restart-if-changed: |
  files: traefik.yml, traefik.yaml, traefik.toml
  ignore: [ \t]+#([^"\n]|"[^"\n]*")*$
  text: ^(?<name>[\w.-]+[ \t]*[:=]|).*\n
scripts:
  traefik.sh: |
    #!/bin/sh
    # Runs Traefik, and reloads it with a confirmation.
    #
    #   traefik.sh run FILE traefik FLAG...
    #   traefik.sh reload FILE ADDRESS SECONDS
    #
    # Traefik logs nothing after a reload, but it loads all files of a directory or none. Each reload therefore adds a
    # router with a new name to the user's files. Once the API at ADDRESS shows that router, those files are in effect,
    # and the script adds a line to Traefik's output.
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
    path=/api/http/routers/kubesup-$id@file
    cat >"$dir/kubesup-reload.yml" <<END
    http:
      routers:
        kubesup-$id: {rule: "Path(\`$path\`)", entryPoints: [traefik], service: api@internal, priority: 1000000}
    END
    pid=$(cat "$dir/pid") deadline=$(($(date +%s) + $2))
    kill -HUP "$pid"
    until wget -Y off -q -O - "http://$1$path" 2>/dev/null | grep -q "\"name\":\"kubesup-$id@file\""; do
      # Without the line, the reload fails. A failure of this script would hide Traefik's own error.
      [ "$(date +%s)" -lt $deadline ] || exit 0
      sleep 0.1
    done
    echo 'traefik.sh: the files are in effect' >>"/proc/$pid/fd/1"
required-lines: |
  http:
    routers:
      health:
        rule: Path(`/healthz`)
        service: ping@internal
adoption:
  needs-command: true
example: {image: traefik, file: dynamic.yml}
tested-version: 3.7.1
reload-cost: No request fails, and idle connections stay open. Traefik applies at most one reload every 2 seconds.
notes: |
  Traefik has no test command, and logs nothing after a reload. The recipe's script therefore turns off the file watch,
  sends `SIGHUP`, and confirms the reload through Traefik's API on localhost. It loads every YAML or TOML file that you
  pass with `--file`.

  A syntax error leaves the previous routes in effect, and fails the edit after 8 seconds. If a good reload takes
  longer, raise that number in `reconfigure`, and `reconfigure-timeout` with it. An invalid router or certificate also
  fails the edit, but the first Pod runs without it until the rollback. Traefik ignores an unknown top-level key.

  The static configuration is in the flags in `deployment.yaml`. If you add `--file traefik.yml`, Traefik ignores those
  flags, and each edit of that file restarts it. The file then needs these settings, and no other log format:

  ```yaml
  entryPoints: {web: {address: ":80"}, traefik: {address: "127.0.0.1:8082"}}
  providers: {file: {directory: /kubesup/svc/app/var/traefik, watch: false}}
  api: {}
  ping: {manualRouting: true}
  log: {noColor: true}
  ```
