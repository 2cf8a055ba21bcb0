#!/bin/sh
# Runs stages of tests, then lists the tests that failed or were skipped.
#
#   scripts/test.sh STAGE...      stages that are joined by + run side by side
#
#   quick    the unit tests that the changes since BASE can reach; BASE is the upstream branch, or HEAD
#   unit     all Go tests outside e2e folders
#   race     the same tests, under the race detector in every package with concurrency
#   fleet    fleets of nodes and keepers, in network namespaces
#   e2e      the built programs, with browsers, proxies, containers and earlier releases
#   js       the JavaScript client
#   kernels  the probes on Debian's stable kernels, in an emulator
#
# If STRICT is set, a skipped test fails the run, unless .ci/skips lists it.
# Lists of packages are passed without quotes on purpose.
set -eu
cd "$(dirname "$0")/.."
export BIN="$PWD/bin" CGO_ENABLED=0
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
mkdir -p bin
results=$BIN/test-results-$1.json
: >"$results"
go mod download
# No test may download a module. With -trimpath, the builds inside tests share compiled packages with "make build".
export GOPROXY=off GOFLAGS="$(go env GOFLAGS) -trimpath '-toolexec=\"$PWD/scripts/go-tool.sh\"'"
go build -o "$work/report" ./internal/testsupport/testreport

# These packages take longest. They start first, so that the others run while they wait.
slow='/(keeper/(store|member)|pushd/(node|engine|cluster/(routing|fleet)|store/(maintenance|backlog|feed|msglog|provision)|e2e)|pushctl/(probe|experiment)|(docs|systemd)/e2e)$'
go list -tags e2e -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | sed "s,^$(go list -m),.," >"$work/listed"
{ grep -E "$slow" "$work/listed" | sort -r && grep -vE "$slow" "$work/listed"; } >"$work/packages"
grep -v '/e2e$' "$work/packages" >"$work/unit"

# gotest FLAG... PACKAGE... runs tests.
priority=0
gotest() {
	{ nice -n $priority go test -json -vet=off -timeout "${TIMEOUT:-20m}" "$@" || touch "$work/failed"; } | "$work/report" watch "$results"
}

# run_skipped TITLE COUNT runs the tests that have only been skipped so far, COUNT packages at a time.
run_skipped() {
	"$work/report" undecided "$results" .ci/skips >"$work/undecided"
	[ -s "$work/undecided" ] || return 0
	sed "s/^/== $1: /" "$work/undecided"
	tests=$(cut -d' ' -f2 "$work/undecided" | paste -sd'|')
	gotest -count=1 -p "$2" -tags e2e -run "$tests" $(sed 's,^,./,; s, .*,,' "$work/undecided")
}

quick() {
	for trunk in ${BASE:-origin/HEAD origin/main main HEAD}; do
		if git rev-parse -q --verify "$trunk" >/dev/null; then break; fi
	done
	base=$(git merge-base HEAD "$trunk")
	echo "testing the changes since $trunk ($(git rev-parse --short "$base"))"
	{ git diff --name-only --no-renames "$base" && git ls-files --others --exclude-standard; } >"$work/changed"
	go run ./internal/testsupport/testreach <"$work/changed" >"$work/reached"
	unit $(cat "$work/reached")
	if grep -q ^clients/js/ "$work/changed"; then js; fi
}

# Most tests wait more than they compute, so more run at once than there are processors.
unit() { gotest -p 6 -parallel 6 "$@"; }

# With -short, a test skips if it is too slow for the race detector.
race() {
	concurrency='^\s*go (func|[A-Za-z_.]+\()|sync\.(Mutex|RWMutex|WaitGroup|Map|Pool|Cond|Once)\b|"sync/atomic"|\.Go\(|"net/http/httptest"|/testsupport/test(node|keeper)"'
	for dir in $(grep -v /internal/house "$work/unit"); do
		if grep -qE "$concurrency" "$dir"/*.go; then echo "$dir"; fi
	done >"$work/concurrent"
	(export CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 && gotest -count=1 -p 4 -parallel 3 -race -short $(cat "$work/concurrent"))
	# Most of the remaining time goes to simulations that use one processor each.
	(results=$work/sequential.json && unit -count=1 $(grep -vxFf "$work/concurrent" "$work/unit")) &
	gotest -count=1 -tags fewpartitions -run "TestSimulatedClient|TestSimulatedScripts" ./pushd/cluster/routing -sim.clientseeds 300
	run_skipped "without the race detector" 2
	wait $!
	cat "$work/sequential.json" >>"$results"
}

# Real nodes give up a peer that stalls for 3 s, so they get priority over the machine's other work.
take_priority() { [ "$(id -u)" != 0 ] || priority=-10; }

fleet() {
	take_priority
	gotest -count=1 -p 1 -parallel 4 -tags e2e ./pushd/cluster/e2e ./keeper/e2e
}

# The tests of pushctl starve and measure the processors, so nothing runs beside them.
e2e() {
	take_priority
	gotest -count=1 -p 3 -parallel 3 -tags e2e $(grep '/e2e$' "$work/packages" | grep -vE '/(pushctl|keeper|cluster)/')
	gotest -count=1 -parallel 4 -tags e2e ./pushctl/e2e
	# A test of a diagnosis skips if the machine itself was in trouble.
	[ -z "${STRICT:-}" ] || run_skipped "again, alone" 1
}

js() {
	(cd clients/js && mkdir -p ../../dist && npm pack --silent --pack-destination ../../dist && npm test --silent) >"$work/js" 2>&1 && action=pass || action=fail
	cat "$work/js"
	if [ $action = pass ] && ! grep -q 'skipped 0$' "$work/js"; then action=skip; fi
	printf '{"Package":"clients/js","Action":"%s","Reason":"see the skipped tests in its output"}\n' $action >>"$results"
}

kernels() {
	scripts/test-kernels.sh stable && action=pass || action=fail
	printf '{"Package":"scripts/test-kernels.sh","Action":"%s"}\n' $action >>"$results"
}

run_stage() {
	case $1 in
	*+*)
		run_stage "${1#*+}" &
		run_stage "${1%%+*}"
		wait $!
		;;
	unit) unit -count=1 $(cat "$work/unit") ;;
	quick | race | fleet | e2e | js | kernels) $1 ;;
	*) echo "scripts/test.sh: there is no stage $1; see the top of this file" >&2 && exit 2 ;;
	esac
}

for stage; do
	echo "== $stage"
	began=$(date +%s)
	run_stage "$stage"
	echo "== $stage took $(($(date +%s) - began)) s"
done

echo "== summary"
summary=summary
[ -z "${STRICT:-}" ] || summary=strict
"$work/report" $summary "$results" .ci/skips
[ ! -e "$work/failed" ]
