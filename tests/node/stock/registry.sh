# shellcheck shell=bash
# Runs Debian's docker-registry on the loopback interface of a single test node. Source this file after lib.sh.

registry_address=127.0.0.1:5000

# Pushes the archives, and makes the kubelet and `kubesup init` use only this registry for unqualified names. Changes
# PATH, so do not call it in a subshell.
serve_images() { # ARCHIVE...
  local directory=$NODE_WORK/registry address=$registry_address archive name tool
  mkdir -p "$directory/bin" "$NODE_WORK/conf/registries/_default"
  cat >"$directory/config.yaml" <<CONFIG
version: 0.1
log: {level: warn}
storage: {filesystem: {rootdirectory: '$directory/storage'}}
http: {addr: '$address'}
CONFIG
  # The subshell keeps the registry out of the caller's jobs. It stops with the node.
  ("$NODE_IMAGE_TOOLS/docker-registry" serve "$directory/config.yaml" &>"$NODE_WORK/logs/registry.log" &)

  echo "server = 'http://$address'" >"$NODE_WORK/conf/registries/_default/hosts.toml"
  cat >"$directory/registries.conf" <<CONFIG
[[registry]]
prefix = "docker.io"
location = "$address"
insecure = true
CONFIG
  # As root, skopeo would write its cache to /var/lib/containers.
  cat >"$directory/bin/skopeo" <<SCRIPT
#!/bin/sh
export _CONTAINERS_ROOTLESS_UID=1 XDG_DATA_HOME='$directory'
exec '$NODE_IMAGE_TOOLS/skopeo' --registries-conf='$directory/registries.conf' "\$@"
SCRIPT
  chmod +x "$directory/bin/skopeo"
  # The machine's own tools can have other images with the same names.
  for tool in docker podman crane; do
    if command -v "$tool" >/dev/null; then ln -s /bin/false "$directory/bin/$tool"; fi
  done
  export PATH=$directory/bin:$PATH

  await "the registry responds" 60 "curl --fail http://$address/v2/"
  for archive; do
    name=$(tar -xOf "$archive" index.json | sed -n 's|.*"io.containerd.image.name":"[^/]*/\([^"]*\)".*|\1|p')
    push_image "$archive" "$name"
  done
}

# Pushes an archive to the registry of serve_images. The mapping of unqualified names does not apply to a push.
push_image() { # ARCHIVE NAME
  # Preserving the digests prevents compression.
  skopeo --insecure-policy --tmpdir="$NODE_WORK/registry" copy --quiet --preserve-digests --dest-tls-verify=false \
    "oci-archive:$1" "docker://$registry_address/$2"
}
