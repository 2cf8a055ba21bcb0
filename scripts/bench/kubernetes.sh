#!/bin/sh
# Installs the Helm chart on a throwaway cluster, then scales and restarts the
# fleet under traffic. It needs root, and "scripts/test-deps.sh cluster" first.
# The argument chooses steps, as in "rolling".
set -eu
cd "$(dirname "$0")/../.."
DIST=$(mktemp -d)
trap 'rm -r "$DIST"' EXIT
export DIST PATH="$PATH:$PWD/.tools/usr/bin:$PWD/.tools/cluster/bin" HELM_CACHE_HOME="$DIST" HELM_CONFIG_HOME="$DIST"
E2E_IMAGE=$(scripts/release/image.sh)
E2E_CHART=$(scripts/release/chart.sh)
export E2E_IMAGE E2E_CHART
CGO_ENABLED=0 go test -trimpath -vet=off -tags e2e -c -o "$DIST/test" ./examples/kubernetes/e2e
scripts/kube-cluster.sh "$DIST/test" -test.run '^$' -test.bench "Cluster/(${1:-})" -test.benchtime 1x
