#!/usr/bin/env bash
# Writes a reproducible OCI image archive without a container daemon. You can import the archive with `docker load`,
# `podman load`, `skopeo copy oci-archive:` or `ctr images import`.
#
#   release/oci-archive.sh ARCHIVE NAME ARCHITECTURE ENTRYPOINT [PATH=FILE[:MODE]]... [--user UID] [--env NAME=VALUE]
#     [--label NAME=VALUE] [--stop-signal NAME]
#
# FILE may be a directory. Prints the manifest digest, which identifies the image in a registry.
# OCI_GZIP_LEVEL overrides the compression of the layer (default: 9). Level 1 is ten times as fast.
set -euo pipefail
export LC_ALL=C
umask 022

archive=$1 name=$2 architecture=$3 entrypoint=$4
shift 4
user=65534 stop='' environment=() labels=()
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root blobs=$work/oci/blobs/sha256
mkdir -p "$root" "$blobs"

while [ $# -gt 0 ]; do
  case $1 in
    --user) user=$2; shift 2; continue ;;
    --stop-signal) stop=',"StopSignal":"'$2'"'; shift 2; continue ;;
    --env) environment+=("$2"); shift 2; continue ;;
    --label) labels+=("$2"); shift 2; continue ;;
  esac
  path=${1%%=*} file=${1#*=} mode=
  case $file in *:0[0-7][0-7][0-7]) mode=${file##*:} file=${file%:*} ;; esac
  [ -e "$file" ] || [ -L "$file" ] || { echo "cannot pack $name: $file does not exist" >&2; exit 1; }
  mkdir -p "$root/$(dirname "$path")"
  cp -rP --preserve=mode "$file" "$root/$path"
  if [ -n "$mode" ]; then chmod "$mode" "$root/$path"; fi
  shift
done

# Normalize the modes, which depend on the checkout and the umask. Preserve only the execute permission.
find "$root" -type d -exec chmod 755 {} +
find "$root" -type f ! -perm -100 -exec chmod 644 {} +
find "$root" -type f -perm -100 -exec chmod 755 {} +
pack=(tar --format=ustar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner)

blob() { # Stores standard input as a blob, and prints its digest and size.
  cat >"$work/blob"
  local digest size
  digest=$(sha256sum "$work/blob" | cut -d' ' -f1)
  size=$(stat -c %s "$work/blob")
  mv "$work/blob" "$blobs/$digest"
  echo "$digest $size"
}

json() { # Prints the argument as a JSON string.
  local text=${1//\\/\\\\}
  printf '"%s"' "${text//\"/\\\"}"
}

"${pack[@]}" -C "$root" -cf "$work/layer.tar" .
diff=$(sha256sum "$work/layer.tar" | cut -d' ' -f1)
read -r layer layer_size < <(gzip -n "-${OCI_GZIP_LEVEL:-9}" <"$work/layer.tar" | blob)
variables=
for variable in PATH=/usr/sbin:/usr/bin:/sbin:/bin ${environment[@]+"${environment[@]}"}; do
  variables+=${variables:+,}$(json "$variable")
done
pairs=
for label in ${labels[@]+"${labels[@]}"}; do
  pairs+=${pairs:+,}$(json "${label%%=*}"):$(json "${label#*=}")
done
read -r config config_size < <(printf '{"architecture":%s,"os":"linux","config":{"User":"%s:%s","Env":[%s],"Entrypoint":[%s],"WorkingDir":"/"%s},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]},"history":[{"created":"1970-01-01T00:00:00Z","created_by":"release/oci-archive.sh"}],"created":"1970-01-01T00:00:00Z"}' \
  "$(json "$architecture")" "$user" "$user" "$variables" "$(json "$entrypoint")" "$stop${pairs:+,\"Labels\":{$pairs\}}" "$diff" | blob)
read -r manifest manifest_size < <(printf '{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":{"mediaType":"application/vnd.oci.image.config.v1+json","digest":"sha256:%s","size":%s},"layers":[{"mediaType":"application/vnd.oci.image.layer.v1.tar+gzip","digest":"sha256:%s","size":%s}]}' \
  "$config" "$config_size" "$layer" "$layer_size" | blob)
printf '{"imageLayoutVersion":"1.0.0"}' >"$work/oci/oci-layout"
printf '{"schemaVersion":2,"mediaType":"application/vnd.oci.image.index.v1+json","manifests":[{"mediaType":"application/vnd.oci.image.manifest.v1+json","digest":"sha256:%s","size":%s,"platform":{"architecture":%s,"os":"linux"},"annotations":{"io.containerd.image.name":%s,"org.opencontainers.image.ref.name":%s}}]}' \
  "$manifest" "$manifest_size" "$(json "$architecture")" "$(json "$name")" "$(json "${name##*:}")" >"$work/oci/index.json"
# Docker's classic image store requires manifest.json in addition to the OCI index.
printf '[{"Config":"blobs/sha256/%s","RepoTags":[%s],"Layers":["blobs/sha256/%s"]}]' "$config" "$(json "$name")" "$layer" >"$work/oci/manifest.json"
chmod -R u=rwX,go=rX "$work/oci"
"${pack[@]}" -C "$work/oci" -cf "$work/archive.tar" blobs index.json manifest.json oci-layout
mkdir -p "$(dirname "$archive")"
cp "$work/archive.tar" "$archive.part"
mv "$archive.part" "$archive"
echo "sha256:$manifest"
