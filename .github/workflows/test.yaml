name: Test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix:
        command:
          - .ci/run lint
          - .ci/run test
          - .ci/run test-system
          - .ci/run test-node-short
          - .ci/run compare-node-short
          - .ci/run compare-failover-short
          - make test-node
          - make lint PART=advisories
    runs-on: ubuntu-24.04
    # The tests need root and Debian packages, and the test node needs a privileged container.
    container:
      # A newer Rust can add warnings, which fail the lints. Update this version with rust-version in Cargo.toml.
      image: rust:1.100-bookworm
      # With cgroup v2, the root of a private cgroup namespace has processes, so it cannot delegate controllers.
      options: --privileged --init --cgroupns=host
      volumes: ["/lib/modules:/lib/modules:ro"]
    timeout-minutes: 120
    env:
      TEST_TOOL_CACHE: /var/cache/kubesup
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # The checkout belongs to another user.
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/node/containerd/go.mod
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # The builds of actions/setup-python need a newer C library than the container has.
      - uses: astral-sh/setup-uv@v7
      - run: UV_PYTHON_BIN_DIR=/usr/local/bin uv python install --default 3.15
      - uses: actions/cache@v4
        with:
          path: /var/cache/kubesup
          key: ${{ matrix.command }}/${{ hashFiles('tests/**/go.sum', 'tests/**/*.sh', 'tests/tools/*.py') }}
          restore-keys: ${{ matrix.command }}/
      - run: rustup component add clippy rustfmt
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 jq kmod
      - run: modprobe br_netfilter
      - run: ${{ matrix.command }}
