#!/bin/sh
# Runs stages of tests, then lists the tests that failed or were skipped.
#
#   scripts/test.sh STAGE...
#
#   quick  Go tests that take a few seconds per package, with Go's test cache
#   unit   all Go tests outside e2e folders
#   race   the same under the race detector, for every package with concurrency
#   rest   the unit tests that "race" does not cover
#   js     the JavaScript client
#   e2e    the built programs, with browsers, proxies, namespaces and containers
#
# With CI set, a skipped test fails the run unless .ci/skips lists it.
# Lists of packages are passed without quotes on purpose.
set -eu
cd "$(dirname "$0")/.."
export BIN="$PWD/bin" CGO_ENABLED=0
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
: >"$work/results"
go build -trimpath -o "$work/report" ./internal/testreport

# packages prints the folders with Go tests.
packages() { git ls-files -co --exclude-standard '*_test.go' | grep -v /testdata/ | xargs -n1 dirname | sort -u | sed 's,^,./,'; }
unit_packages() { packages | grep -v '/e2e$'; }

# matching PATTERN and lacking PATTERN filter folders by their Go source.
matching() { while read -r dir; do if grep -qE "$1" "$dir"/*.go; then echo "$dir"; fi; done; }
lacking() { while read -r dir; do if ! grep -qE "$1" "$dir"/*.go; then echo "$dir"; fi; done; }
concurrency='^\s*go (func|[A-Za-z_.]+\()|"sync(/atomic)?"|\.Go\(|"net/http/httptest"|/internal/test(node|keeper)"'
# Under the detector, long simulations and property tests are shortened (-short) and allocations
# differ. Packages with such tests also run in full without it.
differs_in_race='^//go:build !?race|AllocsPerRun|testing\.Short|pgregory.net/rapid'

# These packages take more than a few seconds, mostly waiting for real servers.
slow='/(keeper/(store|member)|pushd/(node|gateway/session|cluster/engine|store/inbox|cluster/dispatch)|pushctl/(probe|probe/gobin|bench|experiment|experiment/drive)|dashboards/alerts)$'

# gotest FLAG... PACKAGE... runs tests. With -trimpath they share compiled packages with "make build".
gotest() {
	{ go test -json -trimpath -vet=off -timeout "${TIMEOUT:-20m}" "$@" || touch "$work/failed"; } | "$work/report" watch "$work/results"
}

js() {
	(cd clients/js && mkdir -p ../../dist && npm pack --silent --pack-destination ../../dist && npm test --silent) >"$work/js" 2>&1 && action=pass || action=fail
	cat "$work/js"
	if [ $action = pass ] && ! grep -q 'skipped 0$' "$work/js"; then action=skip; fi
	printf '{"Package":"clients/js","Action":"%s","Reason":"see the skipped tests in its output"}\n' $action >>"$work/results"
}

# Most tests wait more than they compute, so more packages run at once than there are processors.
for stage; do
	echo "== $stage"
	began=$(date +%s)
	case $stage in
	quick) gotest -p 4 $(unit_packages | grep -vE "$slow") ;;
	unit) gotest -count=1 -p 4 $(unit_packages) ;;
	race) (export CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 && gotest -count=1 -p 4 -race -short $(unit_packages | matching "$concurrency")) ;;
	rest) gotest -count=1 -p 4 $({ unit_packages | lacking "$concurrency"; unit_packages | matching "$differs_in_race"; } | sort -u) ;;
	js) js ;;
	e2e) gotest -count=1 -p 4 -tags e2e $(packages | grep '/e2e$' | sort -r) ;;
	*) echo "scripts/test.sh: there is no stage $stage; see the top of this file" >&2 && exit 2 ;;
	esac
	echo "== $stage took $(($(date +%s) - began)) s"
done

# A test that cannot reach a verdict on a busy machine skips. It gets the machine to itself now.
"$work/report" undecided "$work/results" .ci/skips | sort -u >"$work/undecided"
if [ -n "${CI:-}" ]; then
	while read -r package test; do
		echo "== again, alone: $package $test"
		gotest -count=1 -tags e2e -run "$test" "./$package" </dev/null
	done <"$work/undecided"
fi

echo "== summary"
"$work/report" summary "$work/results" .ci/skips
[ ! -e "$work/failed" ]
