#!/bin/sh
# Fetches and compiles what "make test-all" needs, so that a failed download stops the run before the first test.
# "make prepare" runs this script after it has installed the system packages and built the programs.
set -eu
cd "$(dirname "$0")/.."
export CGO_ENABLED=0 GOFLAGS="$(go env GOFLAGS) -trimpath '-toolexec=\"$PWD/scripts/go-tool.sh\"'"

go mod download
scripts/test-deps.sh chart
scripts/test-prepare-systemd.sh
scripts/test-kernels.sh --fetch stable
echo "test-prepare: compiling the end-to-end tests"
go -C examples/kubernetes/e2e/testdata/check list -export -deps . >/dev/null
go list -tags plant -export -deps ./pushd >/dev/null
go list -tags e2e -export -test -deps ./.../e2e >/dev/null
