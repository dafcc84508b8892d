# One job for each layer of docs/development/testing.md.
name: test

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  layer:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The targets install Debian packages as root, and the test cluster creates namespaces.
    container:
      image: rust:1.100-trixie
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: lint, command: make lint vet test-site site docs}
          - {name: unit, command: cargo test --locked}
          - {name: test, command: make check-generated test}
          - {name: proxy, command: make test-proxy}
          - {name: cluster, command: make test-cluster}
          - {name: tools, command: make test-tools}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v6
        with:
          node-version-file: .node-version
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache
            /usr/local/cargo/registry
          key: ${{ matrix.name }}-${{ hashFiles('**/Cargo.lock', 'Cargo.toml', 'tests/cluster/go.sum', 'xtask/install/*') }}
          restore-keys: ${{ matrix.name }}-
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make toolchain
      - run: ${{ matrix.command }}
