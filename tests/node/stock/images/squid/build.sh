# shellcheck shell=bash disable=SC2034 # image.sh reads `repository`.
# The layout follows the image ubuntu/squid. The recipe replaces its entrypoint script, so this image has none.
repository=ubuntu/squid
unpack squid grep
add_user proxy 13 /bin
install -d -o 13 -g 13 var/{log,spool}/squid
