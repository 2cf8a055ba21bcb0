#!/bin/sh
# Runs stages of tests, then lists the tests that failed or were skipped.
#
#   scripts/test.sh [--continue] STAGE...
#
#   quick    Go tests that take a few seconds per package, with Go's test cache
#   unit     all Go tests outside e2e folders
#   race     the same under the race detector, for every package with concurrency
#   js       the JavaScript client
#   e2e      the built programs, with browsers, proxies, namespaces and containers
#   kernels  the probes on Debian's stable kernels, in an emulator
#
# --continue completes the previous run, and reports on both. If CI is set, a test that was
# skipped in every stage then fails the run, unless .ci/skips lists it.
# Lists of packages are passed without quotes on purpose.
set -eu
cd "$(dirname "$0")/.."
export BIN="$PWD/bin" CGO_ENABLED=0
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
mkdir -p bin
results=$BIN/test-results.json
summary=summary
if [ "${1:-}" = --continue ]; then
	shift
	[ -z "${CI:-}" ] || summary=strict
else
	: >"$results"
fi
go mod download
# No test may download a module. With -trimpath, the builds inside tests share compiled packages with "make build".
export GOPROXY=off GOFLAGS="$(go env GOFLAGS) -trimpath '-toolexec=\"$PWD/scripts/go-tool.sh\"'"
go build -o "$work/report" ./internal/testsupport/testreport

# packages prints the folders with Go tests. The slow ones come first, so that the others run while they wait.
packages() {
	go list -tags e2e -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | sed "s,^$(go list -m),.," >"$work/packages"
	grep -E "$slow" "$work/packages" | sort -r
	grep -vE "$slow" "$work/packages"
}
unit_packages() { packages | grep -v '/e2e$'; }

# matching PATTERN filters folders by their Go source.
matching() { while read -r dir; do if grep -qE "$1" "$dir"/*.go; then echo "$dir"; fi; done; }
concurrency='^\s*go (func|[A-Za-z_.]+\()|"sync(/atomic)?"|\.Go\(|"net/http/httptest"|/testsupport/test(node|keeper)"'

# These packages take more than a few seconds, mostly waiting for real servers.
slow='/(keeper/(store|member)|pushd/(node|gateway/session(/(heartbeat|members|output|instrument|handshake))?|engine|store/(inbox|streams|provision|acks|msglog|backlog|feed|maintenance|reminder)|gateway/dispatch|cluster/routing|smoke)|pushctl/(probe|probe/gobin|bench|experiment|experiment/drive)|dashboards/alerts)$'

# gotest FLAG... PACKAGE... runs tests.
gotest() {
	{ go test -json -vet=off -timeout "${TIMEOUT:-20m}" "$@" || touch "$work/failed"; } | "$work/report" watch "$results"
}

# The tests of pushctl starve and measure the processors, so only the light tests of the keeper run beside them.
e2e() {
	gotest -count=1 -p 2 -tags e2e ./pushctl/e2e ./keeper/e2e
	gotest -count=1 -p 3 -tags e2e $(packages | grep '/e2e$' | grep -vE '/(pushctl|keeper)/' | sort -r)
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

# Most tests wait more than they compute, so more packages run at once than there are processors.
for stage; do
	echo "== $stage"
	began=$(date +%s)
	case $stage in
	quick) gotest -p 4 $(unit_packages | grep -vE "$slow") ;;
	unit) gotest -count=1 -p 4 $(unit_packages) ;;
	race) (export CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 && gotest -count=1 -p 3 -race -short $(unit_packages | grep -v /internal/house | matching "$concurrency")) ;;
	kernels) kernels ;;
	js) js ;;
	e2e) e2e ;;
	*) echo "scripts/test.sh: there is no stage $stage; see the top of this file" >&2 && exit 2 ;;
	esac
	echo "== $stage took $(($(date +%s) - began)) s"
done

# A test that cannot reach a verdict on a busy machine skips. It gets the machine to itself now.
"$work/report" undecided "$results" .ci/skips | sort -u >"$work/undecided"
if [ $summary = strict ]; then
	while read -r package test; do
		echo "== again, alone: $package $test"
		gotest -count=1 -tags e2e -run "$test" "./$package" </dev/null
	done <"$work/undecided"
fi

echo "== summary"
"$work/report" $summary "$results" .ci/skips
[ ! -e "$work/failed" ]
