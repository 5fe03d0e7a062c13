#!/usr/bin/env bash
# Checks the tag and the settings of a release before anything is built. Prints the variables of the builds as
# NAME=VALUE. release/publish.sh describes the environment.
set -euo pipefail
export LC_ALL=C
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. release/github.sh
check_settings
printf '%s\n' "REGISTRY=$REGISTRY" "REPOSITORY=$REPOSITORY" "SOURCE_URL=$SOURCE_URL" "IMAGE=$image"
