# shellcheck shell=bash disable=SC2154 # image.sh defines the variables.
# A release of the singleton worker's image whose program cannot start.
# shellcheck source=/dev/null
. "$here/images/busybox/build.sh"
rm bin/date
printf '#!/bin/sh\necho "date: cannot load a library" >&2\nexit 127\n' >bin/date
chmod +x bin/date
