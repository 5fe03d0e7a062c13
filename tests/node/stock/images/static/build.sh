# shellcheck shell=bash disable=SC2154 # image.sh sets `source`.
# The image has no shell, no /tmp and no user database.
cc -static -Os -o server "$source/server.c"
mkdir -p etc/server
echo 'greeting default' >etc/server/server.conf
