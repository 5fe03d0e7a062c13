# shellcheck shell=bash
# The layout follows the Alpine Dockerfile in the repository nats-io/nats-docker.
unpack nats-server
mkdir -p etc/nats
echo 'port: 4222' >etc/nats/nats-server.conf
