# shellcheck shell=bash disable=SC2154 # image.sh sets `source`.
# The layout follows 2.4/Dockerfile in the repository docker-library/httpd.
unpack apache2-bin
prefix=usr/local/apache2
install -d -o 33 -g 33 $prefix
mkdir $prefix/{bin,conf,htdocs,logs}
mv usr/lib/apache2/modules $prefix
# Debian's build has other default paths.
rm -rf etc/apache2
ln -s /$prefix etc/apache2
ln -s conf/httpd.conf $prefix/apache2.conf
mv usr/sbin/apache2 $prefix/bin/httpd
install -m 644 "$source/httpd.conf" $prefix/conf
echo 'The default page' >$prefix/htdocs/index.html
install "$source/foreground.sh" usr/local/bin/httpd-foreground
