# shellcheck shell=bash disable=SC2154 # image.sh defines the variables.
# The image of the guide for a singleton worker.
mkdir bin etc root
install -d -m 1777 tmp
install "$("$here/../../../release/busybox.sh")" bin/busybox
bin/busybox --list | grep -vx busybox | while read -r applet; do ln bin/busybox "bin/$applet"; done
add_user root 0 /root
add_user nobody 65534 /home
