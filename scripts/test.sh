#!/bin/sh
# Runs stages of tests, then lists the tests that failed or were skipped. Build tags decide the tier of each test.
#
#   scripts/test.sh STAGE...      stages that are joined by + run side by side
#
#   logic        the tests without a tag; Go caches their results
#   quick        those of them that the changes since BASE can reach; BASE is the main branch by default
#   race         the tests without a tag, under the race detector
#   smoke        the test of three real nodes
#   integration  the tier "integration", under the race detector
#   seeds        the part of that tier that runs the routing simulator with many seeds
#   fleet, e2e   the tier "e2e": the fleets in network namespaces, and all the rest
#   programs     "e2e" without the tests of pushctl, which need the processors for themselves
#   long         the tier "long"
#   js, kernels  the JavaScript client, and the probes on Debian's stable kernels in an emulator
#
# integration-fast leaves out the race detector, and js-fast the browsers. ONLY limits race, integration, fleet,
# programs and long to some folders or files, or with -PATH leaves them out. TESTFLAGS adds flags of "go test".
# If STRICT is set, a skipped test fails the run, unless .ci/skips lists it. A run that fails also appends its
# summary to the file FAILURES.
# shellcheck disable=SC2046,SC2086 # Lists of packages and flags are split on purpose.
# shellcheck disable=SC2030,SC2031 # Stages change their settings only in their own subshells.
# shellcheck disable=SC2089,SC2090 # The go command reads the quotes in GOFLAGS.
set -euf
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
mkdir -p bin
results=$PWD/bin/test-results-$1.json
: >"$results"
go mod download
# No test may download a module. With -trimpath, the builds inside tests share compiled packages with "make build".
GOFLAGS="$(go env GOFLAGS) -trimpath '-toolexec=\"$PWD/scripts/go-tool.sh\"'"
export RAPID_SEED="${RAPID_SEED:-1}" # a commit passes or fails by its code; "make properties" explores other seeds
export GOFLAGS GOPROXY=off BIN="$PWD/bin" GORACE=atexit_sleep_ms=0 CGO_ENABLED=0
go build -o "$work/" ./internal/testsupport/testplan ./internal/testsupport/testreport
logic_packages=$("$work/testplan" packages logic)

# gotest ARGUMENT... runs "go test", and records the results.
priority=0 view=watch
gotest() (
	case "$*" in *-race=true*) CGO_ENABLED=1 GOFLAGS="$GOFLAGS -short" ;; esac # the library rapid then draws fewer cases
	{ nice -n $priority go test -json -vet=off -timeout "${TIMEOUT:-20m}" "$@" ${TESTFLAGS:-} </dev/null || touch "$work/failed"; } |
		"$work/testreport" $view "$results"
)

# tier 'TIER [PATH...]' FLAG... runs the tests of a tier. They depend on more than their code, so no result is cached.
tier() {
	plan=$("$work/testplan" args $1)
	shift
	[ -z "${without_race:-}" ] || plan=$(echo "$plan" | sed 's/^-race=true/-short/')
	echo "$plan" | while read -r arguments; do gotest -count=1 "$@" $arguments; done
}

quick() {
	for trunk in ${BASE:-origin/HEAD origin/main main HEAD}; do
		if git rev-parse -q --verify "$trunk" >/dev/null; then break; fi
	done
	base=$(git merge-base HEAD "$trunk")
	echo "testing the changes since $trunk ($(git rev-parse --short "$base"))"
	{ git diff --name-only --no-renames "$base" && git ls-files --others --exclude-standard; } >"$work/changed"
	reached=$(go run ./internal/testsupport/testreach <"$work/changed")
	gotest -p 6 -parallel 6 $(echo "$reached" | grep -vx ./pushd/smoke)
	if echo "$reached" | grep -qx ./pushd/smoke; then run_stage smoke; fi
	if grep -q ^clients/js/ "$work/changed"; then run_stage js; fi
}

# The stage "logic" runs the same tests, and reports their skips.
race() {
	packages=$("$work/testplan" packages logic ${ONLY:-})
	(results=$work/race && gotest -race=true -p 2 -parallel 3 $packages)
	grep --line-buffered -v '"Action":"skip"' "$work/race" >>"$results"
}

# Under the race detector, the tests have their reduced sizes. They keep those sizes here.
integration_fast() {
	without_race=true
	unset FULL
	tier "integration -pushd/smoke ${ONLY:-}" -p 4 -parallel 6
}

# These tests keep the default priority, because Chromium sets its threads to that, and the other tests would starve it.
programs() { tier "e2e -pushd/cluster -keeper -pushctl ${ONLY:-}" -p 2 -parallel 3; }

e2e() {
	programs
	tier "e2e pushctl" -parallel 4 # these tests starve and measure the processors, so nothing runs beside them
}

# js COMMAND... packs the JavaScript client, and runs a command that tests it.
js() {
	(cd clients/js && mkdir -p ../../dist && npm pack --silent --pack-destination ../../dist && "$@") >"$work/js" 2>&1 && action=pass || action=fail
	cat "$work/js"
	if [ $action = pass ] && ! grep -q 'skipped 0$' "$work/js"; then action=skip; fi
	printf '{"Package":"clients/js","Action":"%s","Reason":"see the skipped tests in its output"}\n' $action >>"$results"
}

js_without_browsers() {
	node_modules/.bin/tsc -p test &&
		node --test --test-concurrency=2 --test-reporter=spec $(find test -name '*.test.ts' -exec grep -L needsBrowser {} + | sed 's|^|build/|; s|ts$|js|')
}

kernels() {
	scripts/test-kernels.sh stable && action=pass || action=fail
	printf '{"Package":"scripts/test-kernels.sh","Action":"%s"}\n' $action >>"$results"
}

# Most tests wait more than they compute, so more run at once than there are processors.
run_stage() (
	began=$(date +%s)
	case $1/$(id -u) in
	fleet/0) priority=-10 ;; # real nodes give up a peer that stalls for 3 s
	long/*) view=follow ;;   # shows the scores
	esac
	case $1 in
	*+*)
		run_stage "${1#*+}" &
		run_stage "${1%%+*}"
		wait $!
		;;
	logic) gotest -p 6 -parallel 6 $logic_packages ;;
	smoke) gotest -count=1 -tags integration ./pushd/smoke ;;
	integration) tier "integration -pushd/smoke ${ONLY:-}" -p 4 -parallel 4 ;;
	integration-fast) integration_fast ;;
	seeds) tier "integration pushd/cluster/routing" ;;
	fleet) tier "e2e pushd/cluster keeper ${ONLY:-}" -p 1 -parallel 7 ;;
	long) tier "long ${ONLY:-}" -p 1 -parallel 1 -timeout 0 ;;
	js) js npm test --silent ;;
	js-fast) js js_without_browsers ;;
	quick | race | programs | e2e | kernels) $1 ;;
	*) echo "scripts/test.sh: there is no stage $1; see the top of this file" >&2 && exit 2 ;;
	esac
	echo "== $1 took $(($(date +%s) - began)) s"
)

for stage; do
	echo "== $stage"
	run_stage "$stage"
done

summary=summary
if [ -n "${STRICT:-}" ]; then
	summary=strict
	# A test of a diagnosis skips if the machine itself was in trouble. A test that has failed never runs again.
	"$work/testreport" undecided "$results" .ci/skips | while read -r package tests; do
		echo "== again, alone: $package $tests"
		priority=-10 gotest -count=1 -tags integration,e2e -run "$tests" "./$package"
	done
fi
echo "== summary"
"$work/testreport" $summary "$results" .ci/skips >"$work/summary" || touch "$work/failed"
cat "$work/summary"
[ ! -e "$work/failed" ] || cat "$work/summary" >>"${FAILURES:-/dev/null}"
[ ! -e "$work/failed" ]
