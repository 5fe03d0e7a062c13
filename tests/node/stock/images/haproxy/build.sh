# shellcheck shell=bash disable=SC2154 # image.sh sets `source`.
# The layout follows Dockerfile.template in the repository docker-library/haproxy. It has no configuration file.
unpack haproxy
add_user haproxy 99 /var/lib/haproxy
install -d -o 99 -g 99 var/lib/haproxy
mkdir usr/local/{sbin,etc/haproxy}
mv usr/sbin/haproxy usr/local/sbin
mv etc/haproxy/errors usr/local/etc/haproxy
rm -r etc/haproxy
install "$source/entrypoint.sh" usr/local/bin/docker-entrypoint.sh
