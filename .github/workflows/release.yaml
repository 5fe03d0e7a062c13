# Builds, signs and publishes the release of a tag such as v0.1.0. CONTRIBUTING.md lists the required variables.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  REGISTRY: ${{ vars.REGISTRY }}
  REPOSITORY: ${{ vars.REPOSITORY }}
  SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}

defaults:
  run:
    shell: bash

jobs:
  test:
    uses: ./.github/workflows/test.yaml

  # Only compiles the command. The build job packs it, because the scripts and the man page generator need Linux.
  macos:
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: macos-15-intel}
          - {architecture: arm64, runner: macos-15}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup update --no-self-update stable
      - name: Build and run the command
        run: |
          . release/common.sh
          KUBESUP_RELEASE_IMAGE=$image cargo build --locked --profile dist --package kubesup --bin kubesup
          target/dist/kubesup render -f examples/demo --no-render
          target/dist/kubesup rbac --help | grep -F "$image"
      - uses: actions/upload-artifact@v4
        with:
          name: darwin-${{ matrix.architecture }}
          path: target/dist/kubesup
          if-no-files-found: error

  build:
    needs: macos
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    container: rust:1.95-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check the variables and the tag
        run: |
          : "${REGISTRY:?set the repository variable REGISTRY}" "${REPOSITORY:?set the repository variable REPOSITORY}"
          . release/common.sh
          [ "$GITHUB_REF_NAME" = "v$version" ] || { echo "invalid tag $GITHUB_REF_NAME: expected v$version" >&2; exit 1; }
      # The checkout belongs to another user, and the image label needs the commit.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update && apt-get install -y --no-install-recommends jq
      - run: make release
      - name: Run the released binary
        run: |
          tar -xf target/artifacts/kubesup-*-linux-*.tar.gz -C "$RUNNER_TEMP"
          "$RUNNER_TEMP"/kubesup-*/kubesup render -f examples/demo --no-render
      - uses: actions/download-artifact@v5
        with:
          name: darwin-${{ matrix.architecture }}
          path: target/darwin
      - run: release/darwin.sh target/darwin/kubesup target/artifacts
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.architecture }}
          path: target/artifacts
          if-no-files-found: error

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      # The first step reads the protection rules of the environment.
      actions: read
      contents: write
      packages: write
      # cosign signs with the identity of this workflow.
      id-token: write
    steps:
      # GitHub creates a missing environment without any protection.
      - name: Check that the environment requires a review
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          rules=$(gh api "repos/$GITHUB_REPOSITORY/environments/release" --jq '.protection_rules[].type')
          grep -qx required_reviewers <<<"$rules" || { echo "cannot publish: add required reviewers to the environment release" >&2; exit 1; }
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: sigstore/cosign-installer@v3
      - uses: actions/download-artifact@v5
        with:
          pattern: release-*
          path: downloads
      - name: Merge the architectures
        run: |
          mkdir artifacts
          for directory in downloads/*; do cp "$directory"/* artifacts; done
          release/index.sh artifacts
      - uses: docker/login-action@v3
        with:
          registry: ${{ vars.REGISTRY }}
          username: ${{ secrets.REGISTRY_USERNAME || github.actor }}
          password: ${{ secrets.REGISTRY_PASSWORD || github.token }}
      - name: Push and sign the image
        run: |
          version=${GITHUB_REF_NAME#v}
          image=$REGISTRY/$REPOSITORY
          for architecture in amd64 arm64; do
            skopeo copy --preserve-digests "oci-archive:artifacts/kubesup-$version-linux-$architecture.oci.tar" \
              "docker://$image:$version-$architecture"
          done
          docker buildx imagetools create --tag "$image:$version" "$image:$version-amd64" "$image:$version-arm64"
          digest=$(skopeo inspect --raw "docker://$image:$version" | sha256sum | cut -d' ' -f1)
          cosign sign --yes --recursive "$image@sha256:$digest"
      - name: Sign the checksums
        run: cosign sign-blob --yes --bundle artifacts/SHA256SUMS.bundle artifacts/SHA256SUMS
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v version="${GITHUB_REF_NAME#v}" '/^## / { selected = ($2 == version); next } selected' CHANGELOG.md >notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md artifacts/*
