# shellcheck shell=bash disable=SC2034,SC2154 # image.sh sets `source`, and reads `repository`.
# The layout follows docker/2.0-openssl/Dockerfile in the repository eclipse/mosquitto, which is based on Alpine.
repository=library/eclipse-mosquitto
unpack mosquitto grep mawk sed
ln -s mawk usr/bin/awk
add_user mosquitto 1883 /var/empty
rm -r etc/mosquitto
mkdir -p mosquitto/{config,data,log}
echo '# Every setting has its default.' >mosquitto/config/mosquitto.conf
chown -R 1883:1883 mosquitto
install "$source/entrypoint.sh" docker-entrypoint.sh
