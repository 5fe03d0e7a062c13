#!/usr/bin/env bash
# Prints the software bill of materials (SBOM) of kubesup for this host. Installs cargo-cyclonedx if it is missing.
set -euo pipefail
cd -P "$(dirname "${BASH_SOURCE[0]}")/.."
cyclonedx=$(tests/tools/cargo-install.sh cargo-cyclonedx 0.5.10)
# cargo-cyclonedx has no --locked option.
cargo metadata --locked --format-version 1 >/dev/null
# It writes one file next to the manifest of each workspace member.
name=sbom-$$
trap 'find . -name target -prune -o -name "$name.json" -exec rm {} +' EXIT
# A fixed timestamp and relative paths make the document reproducible.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-0} "$cyclonedx" cyclonedx --format json --spec-version 1.5 --no-build-deps --override-filename "$name"
sbom=$(<"$name.json")
printf '%s\n' "${sbom//"path+file://$PWD"/path+file://.}"
