#!/usr/bin/env bash
# Loads an archive into temporary podman storage, and runs a command with only podman in PATH.
#
#   unshare --mount --net tests/node/stock/podman.sh ARCHIVE COMMAND...
set -euo pipefail
# podman writes to these directories regardless of its flags.
for directory in /run /dev/shm; do mount -t tmpfs tmpfs $directory; done
mkdir -p /run/podman-test/bin
export HOME=/run/podman-test CONTAINERS_CONF=/dev/null
cat >"$HOME/bin/podman" <<SCRIPT
#!/bin/sh
PATH='$PATH' exec '$NODE_IMAGE_TOOLS/podman' --root=$HOME/storage --runroot=$HOME/run --storage-driver=vfs \
  --conmon='$NODE_IMAGE_TOOLS/conmon' --runtime=runc --cgroup-manager=cgroupfs --events-backend=none \
  --network-config-dir=$HOME/networks "\$@"
SCRIPT
chmod +x "$HOME/bin/podman"
# `podman load` would write a cache to /var/lib/containers.
skopeo --insecure-policy copy --quiet "oci-archive:$1" \
  "containers-storage:[vfs@$HOME/storage+$HOME/run]$(basename "$1" .tar)"
PATH=$HOME/bin exec "${@:2}"
