#!/bin/sh
# Runs HAProxy in the foreground and in master-worker mode, or runs another command.
case $1 in
  haproxy) shift ;;
  -*) ;;
  *) exec "$@" ;;
esac
exec haproxy -W -db "$@"
