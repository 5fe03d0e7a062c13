# shellcheck shell=bash disable=SC2154 # image.sh sets `source`.
# The layout follows mainline/debian/Dockerfile in the repository nginxinc/docker-nginx.
unpack nginx bash curl grep sed
add_user nginx 101 /nonexistent
rm -rf etc/nginx/{sites-*,modules-*,snippets,proxy_params} var/lib/nginx var/www
mkdir -p etc/nginx/conf.d var/{cache,log}/nginx
# Debian's build has another directory for temporary files.
ln -s /var/cache/nginx var/lib/nginx
ln -s /dev/stdout var/log/nginx/access.log
ln -s /dev/stderr var/log/nginx/error.log
install -m 644 "$source/nginx.conf" etc/nginx
install -m 644 "$source/default.conf" etc/nginx/conf.d
md5sum <"$source/default.conf" >usr/share/nginx/default.md5
install "$source/entrypoint.sh" docker-entrypoint.sh
