# Builds, signs and publishes the release of a tag such as v0.2.0. CONTRIBUTING.md describes the setup.
# Keep the logic in release/, where `make rehearse PART=publish` tests it.
# Pin each action by commit, because its owner can move a tag, and these jobs build and sign the release.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

# A registry cannot lock a tag, so two runs must not publish one version at the same time.
concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  prepare:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      # The script reads the protection rules of the environment.
      actions: read
      contents: read
    outputs:
      REGISTRY: ${{ steps.settings.outputs.REGISTRY }}
      REPOSITORY: ${{ steps.settings.outputs.REPOSITORY }}
      SOURCE_URL: ${{ steps.settings.outputs.SOURCE_URL }}
      IMAGE: ${{ steps.settings.outputs.IMAGE }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - run: tests/tools/install.py gh | xargs dirname >>"$GITHUB_PATH"
      - id: settings
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY: ${{ vars.REGISTRY }}
          REPOSITORY: ${{ vars.REPOSITORY }}
        run: release/prepare.sh >>"$GITHUB_OUTPUT"

  test:
    needs: prepare
    uses: ./.github/workflows/test.yaml

  # Only compiles the command. The build job packs it, because the scripts and the man page generator need Linux.
  macos:
    needs: prepare
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: macos-15-intel}
          - {architecture: arm64, runner: macos-15}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    env:
      KUBESUP_RELEASE_IMAGE: ${{ needs.prepare.outputs.IMAGE }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      # The archive gets the license notices of the build job's Rust, so use the same version.
      - run: rustup toolchain install 1.100 --profile minimal --no-self-update
      - run: cargo +1.100 build --locked --profile dist --package kubesup --bin kubesup
      - run: release/smoke.sh target/dist/kubesup "$KUBESUP_RELEASE_IMAGE"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: darwin-${{ matrix.architecture }}
          path: target/dist/kubesup
          if-no-files-found: error
          overwrite: true

  build:
    needs: [prepare, macos]
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    container: rust:1.100-bookworm
    timeout-minutes: 60
    env:
      REGISTRY: ${{ needs.prepare.outputs.REGISTRY }}
      REPOSITORY: ${{ needs.prepare.outputs.REPOSITORY }}
      SOURCE_URL: ${{ needs.prepare.outputs.SOURCE_URL }}
      IMAGE: ${{ needs.prepare.outputs.IMAGE }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      # The checkout belongs to another user, and the image label needs the commit.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update && apt-get install -y --no-install-recommends jq
      - run: make release
      - run: tar -xf target/artifacts/kubesup-*-linux-*.tar.gz -C target
      - run: release/smoke.sh target/kubesup-*/kubesup "$IMAGE"
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: darwin-${{ matrix.architecture }}
          path: target/darwin
      - run: release/darwin.sh target/darwin/kubesup target/artifacts
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: release-${{ matrix.architecture }}
          path: target/artifacts
          if-no-files-found: error
          overwrite: true

  publish:
    needs: [prepare, test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      # The script reads the protection rules of the environment.
      actions: read
      contents: write
      packages: write
      # cosign signs with the identity of this workflow.
      id-token: write
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - run: tests/tools/install.py cosign gh skopeo | xargs dirname >>"$GITHUB_PATH"
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          pattern: release-*
          path: downloads
      - env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY: ${{ needs.prepare.outputs.REGISTRY }}
          REPOSITORY: ${{ needs.prepare.outputs.REPOSITORY }}
          REGISTRY_USERNAME: ${{ secrets.REGISTRY_USERNAME }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: release/publish.sh downloads/*
