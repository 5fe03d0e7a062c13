#!/bin/sh
# As root, gives /mosquitto to the user to which Mosquitto changes. An error for a read-only file is not fatal.
[ "$(id -u)" != 0 ] || chown -R mosquitto: /mosquitto
exec "$@"
