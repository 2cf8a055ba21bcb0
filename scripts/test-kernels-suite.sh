#!/bin/sh
# Adds Go tests to the root file system of an emulated arm64 machine, for scripts/test-kernels.sh:
# each probe against a program with known counts, and the main job of pushd.
#
#   scripts/test-kernels-suite.sh ROOT
#
# GO_RELEASES names the releases that build the probed program. "local" is the go command in PATH.
set -eu
root=$1
cd "$(dirname "$0")/.."
export GOARCH=arm64 CGO_ENABLED=0

go test -trimpath -tags integration -vet=off -ldflags='-s -w' -c -o "$root/bin/" ./pushctl/probe ./pushd/smoke
mkdir -p "$root/lib" "$root/testdata/target"
cp /usr/aarch64-linux-gnu/lib/ld-linux-aarch64.so.1 /usr/aarch64-linux-gnu/lib/libc.so.6 "$root/lib/"
cp pushctl/probe/testdata/target/main.go "$root/testdata/target/"

# target CGO [FLAG...] builds one form of the program, under the name that the tests' function build looks for.
target() (
	name="cgo$*" cgo=$1
	shift
	cd pushctl/probe/testdata/target
	export GOROOT="$goroot" GOTOOLCHAIN=local GO111MODULE=off CGO_ENABLED="$cgo" CC=aarch64-linux-gnu-gcc
	"$goroot/bin/go" build -trimpath -o "$root/targets/$(head -n 1 "$goroot/VERSION")/$name" "$@" main.go
)
for release in ${GO_RELEASES:-local go1.27.5}; do
	goroot=$(cd / && GOTOOLCHAIN=$release go env GOROOT)
	target 0
	target 0 '-ldflags=-s -w'
	target 0 -buildmode=pie
	target 1 '-ldflags=-linkmode=external -s -w'
	target 1 -buildmode=pie -ldflags=-linkmode=external
done

cat >"$root/suite" <<'S'
# check NAME COMMAND TEST... prints one result. A test that is skipped or missing counts as a failure.
check() {
	name=$1 command=$2 failed=
	shift 2
	for test; do
		$command -test.v -test.run "^$test\$" >/tmp/out 2>&1 && grep -q "^--- PASS: $test " /tmp/out && ! grep -q -e '--- SKIP' /tmp/out && continue
		failed="$failed $test"
		cut -c 1-400 /tmp/out | tail -n 30
	done
	if [ -z "$failed" ]; then echo "probe|$name|works|"; else echo "probe|$name|FAILS|$failed"; fi
}
export BIN=/bin PROBE_TARGETS
for PROBE_TARGETS in /targets/*; do
	go=${PROBE_TARGETS##*/}
	check "$go gc" probe.test TestGCAgreesWithRuntime
	check "$go lock" probe.test TestLocksCountsEveryWait TestLocksFindsKnownSites TestLocksStillWaiting TestLocksSplits TestHolders
	# The emulated CPUs take turns on one clock, so a thread on the second CPU would be charged for the turns of the first.
	check "$go cpu" 'taskset 1 probe.test' TestCPUFindsWhoComputes
	check "$go sched" probe.test TestSchedCountsEveryWait TestSchedSeesThreadsWait
done
check 'other locks' probe.test TestRuntimeLocks TestKernelLocks
check 'probe killed' probe.test TestProbeKilled
check 'net counts' probe.test TestNetCountsListenDrops TestNetCountsResets TestNetSeesStalledPeer TestNetWatchesOne
check pushd smoke.test TestThreeNodes TestUpgradeKeepsTLSClientAndStoredMessage
S
