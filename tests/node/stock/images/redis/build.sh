# shellcheck shell=bash disable=SC2154 # image.sh sets `source`.
# The layout follows Dockerfile.template in the repository docker-library/redis. /usr/local/etc/redis does not exist.
unpack redis-server findutils gosu
add_user redis 999 /home/redis
install -d -o 999 -g 999 data
mv usr/bin/redis-* usr/sbin/gosu usr/local/bin
rm -r etc/redis
install "$source/entrypoint.sh" usr/local/bin/docker-entrypoint.sh
