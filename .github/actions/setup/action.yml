name: Set up the tests
description: Installs Node.js and micromamba in the Go container, and restores the caches of Go and of the earlier releases.
inputs:
  cache:
    description: The name of the job's cache.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: 22
    - uses: mamba-org/setup-micromamba@v2 # scripts/test-deps.sh gets Traefik and the linters from conda-forge
      with:
        init-shell: none
    - run: git config --global --add safe.directory "$PWD"
      shell: sh
    - uses: actions/cache@v4
      with:
        path: |
          /go/pkg/mod
          ~/.cache/go-build
          ~/.cache/pushfleet/release-*
        key: ${{ inputs.cache }}-${{ hashFiles('go.sum', 'internal/testsupport/testrelease/testrelease.go') }}
