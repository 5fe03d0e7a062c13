# shellcheck shell=bash disable=SC2034 # image.sh reads `repository`.
# The layout follows the Dockerfile in the repository klutchell/unbound-docker, which has no shell.
repository=klutchell/unbound
unpack unbound ldnsutils
add_user unbound 101 /var/unbound
rm -r etc/unbound/* usr/bin/{sh,dash}
install -d -o 101 -g 101 var/unbound
