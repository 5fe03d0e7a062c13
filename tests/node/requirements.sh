# shellcheck shell=bash disable=SC2154 # run.sh defines the variables.
# Builds the images and the tools that a node test requires, because the node has no network. Sourced by run.sh.
#
# A script lists its requirements in one comment. `provide` defines the names.
#
#   # Node requirements: kubesup nginx helm

# Prints the requirements of a command. A command without the comment gets the images of this project.
requirements_of() { # COMMAND
  local names=
  if [ -f "$1" ]; then names=$(sed -n 's/^# Node requirements: //p' "$1"); fi
  echo "${names:-kubesup demo next-demo orphans}"
}

# Provides the requirements of a command, and exports the variables for node.sh and for the command.
provide_requirements() { # COMMAND [ARGUMENT...]
  local requirement build
  # The PIDs of the builds in the background, by the name of their image.
  local -A builds=()
  export NODE_IMAGES=
  for requirement in $(requirements_of "$1"); do provide "$requirement" "${@:2}"; done
  for build in "${!builds[@]}"; do
    wait "${builds[$build]}"
    load_image cat "$images/$build.path"
  done
}

provide() { # REQUIREMENT [ARGUMENT...], which are the arguments of the command
  local rootfs=$here/rootfs.sh
  case $1 in
    # kubesup. Each of the first two requirements sets NODE_KUBESUP to the path of the command.
    kubesup) provide_release; NODE_IMAGES+=" $images/kubesup.tar" ;;
    # This requirement skips the release and its images, which are slow to compress.
    kubesup-binary) install "$binaries/kubesup" "$images"; export NODE_KUBESUP=$images/kubesup ;;
    demo) provide_release; NODE_IMAGES+=" $images/kubesup-demo.tar" ;;
    next-demo) provide_next_demo ;;
    orphans) provide_orphans ;;

    # Images with Debian's packages, which have the tag `node`.
    etcd) load_image "$rootfs" etcd SIGTERM /usr/bin/etcd etcd-server etcd-client grep sed ;;
    haproxy) load_image "$rootfs" haproxy SIGTERM /usr/sbin/haproxy haproxy ;;
    nats) load_image "$rootfs" nats SIGTERM /usr/sbin/nats-server nats-server ;;
    nginx) load_image "$rootfs" nginx SIGQUIT /usr/sbin/nginx nginx ;;
    php-fpm) load_image "$rootfs" php-fpm SIGQUIT /usr/sbin/php-fpm8.2 php8.2-fpm; export NODE_PHP_FPM=$archive ;;
    postgres)
      # The distribution's major version.
      POSTGRESQL=$(apt-cache depends postgresql | sed -n 's/.*Depends: postgresql-\([0-9]*\)$/\1/p' | head -1)
      export POSTGRESQL
      load_image "$rootfs" postgres SIGINT "/usr/lib/postgresql/$POSTGRESQL/bin/postgres" "postgresql-$POSTGRESQL"
      ;;
    prometheus)
      # This image is the slowest, so build the following requirements concurrently.
      "$rootfs" prometheus SIGTERM /usr/bin/prometheus prometheus >"$images/prometheus.path" &
      builds[prometheus]=$!
      ;;
    redis) load_image "$rootfs" redis SIGTERM /usr/bin/redis-server redis-server ;;
    sentinel) load_image "$rootfs" sentinel SIGTERM /usr/bin/redis-server redis-server redis-sentinel grep sed util-linux ;;
    squid) load_image "$rootfs" squid SIGTERM /usr/sbin/squid squid; export NODE_SQUID=$archive ;;
    unbound) load_image "$rootfs" unbound SIGTERM /usr/sbin/unbound unbound busybox; export NODE_UNBOUND=$archive ;;
    unbound-with-drill)
      load_image "$rootfs" unbound SIGTERM /usr/sbin/unbound unbound ldnsutils busybox
      export NODE_UNBOUND=$archive
      ;;

    # Other images. `stock/NAME` is an image in stock/images, and `stock-for-tests` selects those by the arguments.
    stock/*) provide_stock "${1#stock/}" ;;
    stock-for-tests) provide_stock_for_tests "${@:2}" ;;
    habitat/*) load_image "$here/habitat/image.sh" "${1#habitat/}" "$images" ;;

    # Tools. `registry` has the programs for stock/registry.sh.
    helm) HELM=$("$root/tests/tools/install.py" helm); export HELM ;;
    helm-4) NODE_HELM_4=$("$root/tests/tools/install.py" helm@4); export NODE_HELM_4 ;;
    redis-py) PYTHONPATH=$("$root/tests/tools/install.py" redis-py); export PYTHONPATH ;;
    registry) provide_registry ;;

    # The cluster. The default is one node on this machine's kernel.
    three-nodes) export NODE_COUNT=3 ;;
    guest-kernel) NODE_KERNEL=$("$here/kernel.sh"); export NODE_KERNEL ;;

    *) echo "invalid node requirement \"$1\": expected a name from tests/node/requirements.sh" >&2; exit 1 ;;
  esac
}

# Runs a command that prints the path of an image archive. Sets `archive` to that path, and makes the node load it.
load_image() { # COMMAND...
  archive=$("$@")
  NODE_IMAGES+=" $archive"
}

# Writes kubesup.tar and kubesup-demo.tar to $images, unless an earlier test has, and sets NODE_KUBESUP.
provide_release() {
  local artifacts=$images/target/artifacts
  if [ -e "$binaries/kubesup.tar" ]; then
    cp "$binaries"/kubesup{,-demo}.tar "$images"
    export NODE_KUBESUP=$binaries/kubesup
    return
  fi
  export NODE_KUBESUP=$images/.local/bin/kubesup
  [ ! -e "$NODE_KUBESUP" ] || return 0
  OCI_GZIP_LEVEL=1 "$root/release/images.sh" "$binaries" "$images"
  # Install kubesup from the files of a release, as in docs/how-to/install.md. The tests expect the default image name.
  OCI_GZIP_LEVEL=1 REGISTRY='' REPOSITORY='' "$root/release/make.sh" --no-sbom "$binaries" "$artifacts"
  cp "$artifacts"/kubesup-*.oci.tar "$images/kubesup.tar"
  # Run the page's commands that install the binary, in a temporary home directory.
  sed -n -E "s/amd64/$(dpkg --print-architecture)/g; s/^ +((tar|install|ln) -.*)/\1/p" "$root/docs/how-to/install.md" |
    (cd "$images" && HOME=$images bash -e)
  "$images/.local/bin/kubectl-kubesup" --version
}

# The target image of a rolling update, which differs from the demo only by an environment variable.
provide_next_demo() {
  local busybox
  NODE_IMAGES+=" $images/next.tar"
  [ ! -e "$images/next.tar" ] || return 0
  busybox=$("$root/release/busybox.sh")
  "$root/release/oci-archive.sh" "$images/next.tar" docker.io/library/kubesup-demo:next "$(dpkg --print-architecture)" /bin/kubesup --env DEMO=next \
    bin/kubesup="$binaries/kubesup":0755 bin/demo="$binaries/examples/demo":0755 bin/sh="$busybox":0755 \
    demo/default.toml="$root/examples/demo/default.toml" demo/config="$root/examples/demo/config" demo/hooks="$root/examples/demo/hooks"
}

# An image that runs kubesup as root, with basic commands.
provide_orphans() {
  local applet busybox
  NODE_IMAGES+=" $images/orphans.tar"
  [ ! -e "$images/orphans.tar" ] || return 0
  busybox=$("$root/release/busybox.sh")
  mkdir "$images/bin" "$images/none"
  for applet in awk cat chmod chown grep httpd id ln mkdir mv rm sleep start-stop-daemon stat wc; do ln -s sh "$images/bin/$applet"; done
  "$root/release/oci-archive.sh" "$images/orphans.tar" docker.io/library/orphans:node "$(dpkg --print-architecture)" /bin/kubesup --user 0 \
    bin="$images/bin" none="$images/none" bin/kubesup="$binaries/kubesup":0755 bin/sh="$busybox":0755
}

provide_registry() { # [PROGRAM...], to unpack in addition
  NODE_IMAGE_TOOLS=$("$root/tests/tools/programs.sh" docker-registry skopeo "$@")
  export NODE_IMAGE_TOOLS
}

# Links each tag of an image in the directory NODE_STOCK, from which a script can fill its registry. The node also loads
# the images in advance, because unpacking one on a busy node delays every other pull.
provide_stock() { # NAME
  local directory
  [ -n "${NODE_STOCK:-}" ] || NODE_STOCK=$(mktemp -d -p "$images")
  export NODE_STOCK
  for directory in "$here/stock/images/$1"*; do
    [ ! -e "$NODE_STOCK/${directory##*/}.tar" ] || continue
    load_image "$here/stock/image.sh" "${directory##*/}"
    ln -s "$archive" "$NODE_STOCK/${directory##*/}.tar"
  done
}

# Provides the registry and the images for tests of stock/main.py. The name of a test starts with that of its image.
provide_stock_for_tests() { # [TEST...]
  local name
  if [[ $# = 0 || $* == *podman* ]]; then provide_registry podman conmon; else provide_registry; fi
  [ $# -gt 0 ] || set -- nginx httpd haproxy redis mosquitto static unprivileged shell
  for name in "${@%%-*}"; do provide_stock "$name"; done
}
