#!/bin/sh
# As root, gives the working directory to the user redis, and drops privileges before Redis reads its configuration.
set -e
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
case $(umask) in 0022) umask 077 ;; esac
if [ "$(id -u):$1" = 0:redis-server ]; then
  # Unlike `chown -R`, this also changes the targets of links.
  find . -not -user redis -print0 | xargs -0r chown redis
  set -- gosu redis "$@"
fi
exec "$@"
