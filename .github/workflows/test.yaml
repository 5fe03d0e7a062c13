name: Test

on:
  pull_request:
  push:
    branches: [main]
  # New advisories can affect unchanged code.
  schedule:
    - cron: "17 5 * * 1"
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    # The tests need root and Debian packages, and the test node needs a privileged container.
    container:
      # A newer Rust can add warnings, which fail the lints. Update this version with rust-version in Cargo.toml.
      image: rust:1.95-bookworm
      # With cgroup v2, the root of a private cgroup namespace has processes, so it cannot delegate controllers.
      options: --privileged --init --cgroupns=host
    timeout-minutes: 180
    env:
      KUBESUP_CACHE: /var/cache/kubesup
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          # This module requires the newest Go.
          go-version-file: tests/node/containerd/go.mod
          cache: false
      - uses: actions/cache@v4
        with:
          path: /var/cache/kubesup
          key: test-${{ hashFiles('tests/**/go.sum', 'tests/**/*.sh', 'tests/tools/*.py') }}
          restore-keys: test-
      - run: rustup component add clippy rustfmt && apt-get update && apt-get install -y iproute2 npm python3-venv
      - run: .ci/run
      - run: make test-node

  lint-release:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          path: ~/.cache/kubesup
          key: tools-${{ hashFiles('tests/tools/install.py') }}
      - run: rustup update stable
      - run: make lint-macos lint-release audit docs
