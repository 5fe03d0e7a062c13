#!/bin/sh
# Touches default.conf, and adds an IPv6 listener if the file is writable and unmodified. `sed -i` replaces a link.
set -e
site=/etc/nginx/conf.d/default.conf
if [ "$1" = nginx ] && [ -e /proc/net/if_inet6 ] && [ -f $site ] && touch $site 2>/dev/null &&
  [ "$(md5sum <$site)" = "$(cat /usr/share/nginx/default.md5)" ]; then
  sed -i '/listen 80;/a listen [::]:80;' $site
fi
exec "$@"
