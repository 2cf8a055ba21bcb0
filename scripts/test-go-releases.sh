#!/bin/sh
# Tests probe gc and probe lock on programs that other Go releases have built. Run it as root:
#   scripts/test-go-releases.sh ~/sdk/go1.23.12 ~/sdk/go1.24.13
# Each argument is the GOROOT of an installed release. The script downloads nothing.
set -eu
[ $# -gt 0 ] && [ "$(id -u)" = 0 ] || { echo "usage, as root: $0 GOROOT..." >&2; exit 2; }
source=$(dirname "$0")/../pushctl/probe
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
go test -C "$source" -vet=off -c -o "$work/" . ./gobin
status=0
for root; do
	(
		export GOROOT="$(realpath "$root")" GOTOOLCHAIN=local CC="${CC:-gcc}"
		PATH=$GOROOT/bin:$PATH
		cd "$source" && "$GOROOT/bin/go" version &&
			"$work/gobin.test" -test.v -test.run TestOffsets &&
			"$work/probe.test" -test.v -test.run 'TestGCAgrees|TestLocksFinds|TestLocksSplits|TestLocksStill|TestHolders'
	) || status=1
done
exit $status
