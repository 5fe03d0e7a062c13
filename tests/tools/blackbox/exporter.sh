#!/usr/bin/env bash
# Builds and caches the Prometheus blackbox exporter for the tests, and prints its path. The exporter is a static executable
# that reloads its configuration on a request to /-/reload, like many programs whose images have no shell.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
module=github.com/prometheus/blackbox_exporter
cache=$("$here/../go-build.sh" blackbox-exporter "$here/exporter" $module "" "run the other tests" blackbox_exporter=$module)
echo "$cache/blackbox_exporter"
