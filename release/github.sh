# shellcheck shell=bash
# Derives the settings of a release from the variables of GitHub Actions, and defines the checks that need no build.
# Source it from the top directory, instead of common.sh.

fail() { echo "$*" >&2; exit 1; } # MESSAGE

for variable in GITHUB_SERVER_URL GITHUB_REPOSITORY GITHUB_REF_NAME GH_TOKEN; do
  [ -n "${!variable:-}" ] || fail "cannot publish: $variable is not set; push a tag, or run make rehearse PART=publish"
done
github_registry=ghcr.io
# GitHub allows uppercase letters in the name of a repository, but an image name does not.
export REGISTRY=${REGISTRY:-$github_registry} REPOSITORY=${REPOSITORY:-${GITHUB_REPOSITORY,,}}
export SOURCE_URL=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
. release/common.sh

# Prints this version's section of the changelog. Its relative links then lead to the tagged files.
release_notes() {
  awk -v version="$version" '/^## / { selected = ($2 == version); next } selected' CHANGELOG.md |
    sed -E "s|\]\(([^):#][^):]*)\)|]($SOURCE_URL/blob/v$version/\1)|g"
}

check_settings() {
  local rules component='[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*'
  [ "$GITHUB_REF_NAME" = "v$version" ] ||
    fail "invalid tag \"$GITHUB_REF_NAME\": expected v$version; update the version in Cargo.toml, or push that tag"
  [[ $REGISTRY =~ ^[a-z0-9-]+(\.[a-z0-9-]+)+(:[0-9]+)?$ ]] ||
    fail "invalid REGISTRY \"$REGISTRY\": expected a lowercase domain name with an optional port; correct the variable"
  [[ $REPOSITORY =~ ^$component(/$component)*$ ]] ||
    fail "invalid REPOSITORY \"$REPOSITORY\": expected a lowercase name such as me/kubesup; correct the variable"
  [[ $(release_notes) == *[![:space:]]* ]] ||
    fail "cannot write the release notes: CHANGELOG.md has no text under \"## $version\"; add that section"
  # GitHub creates a missing environment without any protection.
  rules=$(gh api "repos/$GITHUB_REPOSITORY/environments/release" --jq '.protection_rules[].type') ||
    fail "cannot read the environment release: the request failed; create the environment as CONTRIBUTING.md describes"
  grep -qx required_reviewers <<<"$rules" ||
    fail "cannot publish: the environment release requires no review; add required reviewers to it"
}
