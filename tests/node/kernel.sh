#!/usr/bin/env bash
# Caches Debian's kernel and an initramfs for guest.sh, and prints their directory. Does not install the kernel.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
[ "$(uname -m)" = x86_64 ] || { echo "cannot start a guest on $(uname -m): it runs this machine's programs; use an amd64 machine" >&2; exit 1; }
"$here/install.sh" qemu-system-x86_64:qemu-system-x86 depmod:kmod
base=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/kernel
cache=$base/$(sha256sum <"$here/kernel.sh" | cut -c1-12)
[ ! -e "$cache" ] || { echo "$cache"; exit 0; }

busybox=$("$here/../../release/busybox.sh")
mkdir -p "$base"
work=$(mktemp -d "$base/build.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
# The smaller cloud kernel has no 9p.
package=$(apt-cache depends linux-image-amd64 | sed -n 's/.*Depends: \(linux-image-.*\)/\1/p')
apt-get download -qq -o APT::Sandbox::User=root "$package" >&2 ||
  { echo "cannot download Debian's kernel $package; check the network, run apt-get update, and run the command again" >&2; exit 1; }
dpkg-deb -x ./*.deb package
[ -e package/lib ] || ln -s usr/lib package/lib
version=${package#linux-image-}
depmod --basedir package "$version"

mkdir -p result initramfs/{host,changes,root}
cp "package/boot/vmlinuz-$version" result/vmlinuz
cd initramfs
cp "$busybox" busybox
modprobe --dirname "$work/package" --set-version "$version" --show-depends --all \
  virtio_pci virtio_net virtio_blk 9pnet_virtio 9p ext4 overlay bridge veth |
  awk '$1 == "insmod" && !/crc32c-intel/ && !seen[$2]++ { print $2 }' |
  while read -r module; do cp "$module" . && basename "$module"; done >modules
# The guest sees this machine's files, and keeps its changes in memory.
cat >init <<'SCRIPT'
#!/busybox sh
set -e
while read -r module; do /busybox insmod "/$module"; done </modules
/busybox mount -t 9p -o ro,cache=loose,msize=512000 host /host
/busybox mount -t tmpfs tmpfs /changes
/busybox mkdir /changes/upper /changes/work
/busybox mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work overlay /root
/busybox mount -t devtmpfs devtmpfs /root/dev
exec /busybox switch_root /root "$@"
SCRIPT
chmod +x init
find . | "$busybox" cpio -o -H newc >../result/initramfs
mv ../result "$cache"
echo "$cache"
