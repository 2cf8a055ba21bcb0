name: Long tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # Each package with tests of the tier "long" gets a job.
  plan:
    runs-on: ubuntu-latest
    outputs:
      parts: ${{ steps.plan.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x
      - id: plan
        run: |
          go run ./internal/testsupport/testplan packages long >packages
          echo "parts=$(jq -Rnc '[inputs | "long ONLY=" + .] + ["properties", "fuzz"]' packages)" >>"$GITHUB_OUTPUT"

  test:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.plan.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: golang:1.26-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          cache: long
      - run: make ${{ matrix.target }}
      - uses: actions/upload-artifact@v4
        if: failure() && matrix.target == 'fuzz'
        with:
          name: fuzz-inputs
          path: "**/testdata/fuzz"

  # Runs the probes and pushd on an emulated arm64 machine.
  arm64:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    container:
      image: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
        with:
          cache: arm64
      - run: apt-get update
      - run: make test-arm64

  # Fails when a new Go release needs "make probe-release".
  newest-go:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          check-latest: true
      - run: sudo env "PATH=$PATH" scripts/test-go-releases.sh "$(go env GOROOT)"

  # Finds new advisories for unchanged code.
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
