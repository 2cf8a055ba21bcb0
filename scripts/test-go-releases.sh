#!/bin/sh
# Tests probe gc and probe lock on programs that other Go releases have built. Run it as root:
#   scripts/test-go-releases.sh go1.27.5 ~/sdk/go1.24.13
# Each argument is a release, which the go command downloads, or the GOROOT of an installed one.
# With GEN_LAYOUT set, the script first adds each release's layout to pushctl/probe/gobin/layouts.json.
set -eu
[ $# -gt 0 ] && [ "$(id -u)" = 0 ] || { echo "usage, as root: $0 RELEASE|GOROOT..." >&2; exit 2; }
source=$(realpath "$(dirname "$0")/../pushctl/probe")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
generate=${GEN_LAYOUT:-}
unset GEN_LAYOUT

compile() { go test -C "$source" -tags integration -vet=off -c -o "$work/" . ./gobin; }

# run DIRECTORY COMMAND... runs a command with the release in $root.
run() (
	export GOROOT="$root" GOTOOLCHAIN=local CC="${CC:-gcc}" PATH="$root/bin:$PATH"
	cd "$source/$1" && shift && "$@"
)

compile
status=0
for release; do
	case $release in
	*/*) root=$(realpath "$release") ;;
	*) root=$(cd / && GOTOOLCHAIN=$release go env GOROOT) ;;
	esac
	run . go version
	if [ -n "$generate" ]; then
		run gobin env GEN_LAYOUT=1 "$work/gobin.test" -test.run TestLayoutOfTheRelease
		compile
	fi
	for arch in amd64 arm64; do # one layout serves both
		run gobin env GOARCH=$arch "$work/gobin.test" -test.v -test.run TestLayoutOfTheRelease || status=1
	done
	run . "$work/probe.test" -test.v -test.run 'TestGCAgrees|TestLocksFinds|TestLocksSplits|TestLocksStill|TestHolders' || status=1
done
exit $status
