#!/bin/sh
# Removes a stale PID file, and runs httpd in the foreground.
rm -f "$HTTPD_PREFIX/logs/httpd.pid" && exec httpd -D FOREGROUND "$@"
