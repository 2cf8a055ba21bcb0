name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  release:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      # go.mod names the oldest Go that can build the module. A release needs the newest patches.
      - uses: actions/setup-go@v5
        with: {go-version: 1.26.x, check-latest: true}
      - run: make release
      - run: scripts/scan.sh dist/release/*.tar.gz
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/release/*
        env:
          GH_TOKEN: ${{ github.token }}
