#!/usr/bin/env bash
# Prints the software bill of materials (SBOM) of kubesup for one target. Installs cargo-cyclonedx if it is missing.
set -euo pipefail
cd -P "$(dirname "${BASH_SOURCE[0]}")/.."
. release/common.sh
command -v jq >/dev/null || { echo "cannot write the SBOM: jq is not in PATH; install jq" >&2; exit 1; }
cyclonedx=$(tests/tools/cargo-install.sh cargo-cyclonedx 0.5.10)
# cargo-cyclonedx has no --locked option.
cargo metadata --locked --format-version 1 >/dev/null
# It writes one file next to the manifest of each workspace member.
name=sbom-$$
trap 'find . -name target -prune -o -name "$name.json" -exec rm {} +' EXIT
# A fixed timestamp and relative paths make the document reproducible.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-0} "$cyclonedx" cyclonedx --format json --spec-version 1.5 --no-build-deps \
  --target "$target" --override-filename "$name"
sbom=$(<"$name.json")
# Cargo does not know about the C library, which is linked statically.
glibc=$(glibc_version)
jq --arg version "$glibc" '
  "pkg:generic/glibc@\($version)" as $glibc
  | .metadata.component["bom-ref"] as $kubesup
  | .components += [{
      type: "library", "bom-ref": $glibc, name: "glibc", version: $version, scope: "required", purl: $glibc,
      cpe: "cpe:2.3:a:gnu:glibc:\($version):*:*:*:*:*:*:*", licenses: [{expression: "LGPL-2.1-or-later"}]
    }]
  | (.dependencies[] | select(.ref == $kubesup) | .dependsOn) += [$glibc]
' <<<"${sbom//"path+file://$PWD"/path+file://.}"
