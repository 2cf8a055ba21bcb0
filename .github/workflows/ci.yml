name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [lint, logic, integration, e2e]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The tests install Debian packages, and need root for network namespaces, eBPF and containers.
    container:
      image: golang:1.26-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # compatibility tests build earlier releases
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.part }}
      - run: .ci/run ${{ matrix.part }}

  # The README's command, as an ordinary user, with go.mod's release of Go and with the newest one.
  make-test:
    strategy:
      fail-fast: false
      matrix:
        go: ["1.26.x", "1.27.x"]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: ${{ matrix.go }}
          check-latest: true
      - run: make test

  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x
          check-latest: true
      - run: scripts/scan.sh
