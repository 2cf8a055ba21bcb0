#!/bin/sh
# fuzz.sh TIME: runs every fuzz target of the tree for TIME, one after another, and lists those that failed.
# A crash leaves its input in the package's testdata/fuzz: commit it with the fix.
set -eu
cd "$(dirname "$0")/.."
time=${1:-60s}
failed=
log=$(mktemp)
trap 'rm "$log"' EXIT

# Go 1.26 can report the regular end of the time as a failure without an input (go.dev/issue/75804).
passed() {
	grep -q '^ok ' "$log" || { grep -qx '    context deadline exceeded' "$log" && ! grep -q 'Failing input' "$log"; }
}

for found in $(git grep --untracked -o '^func Fuzz[A-Za-z0-9_]*' -- '*_test.go' | sed 's/func //'); do
	pkg=./$(dirname "${found%:*}") target=${found#*:}
	echo "== $pkg $target"
	go test -trimpath -tags integration -run '^$' -fuzz "^$target\$" -fuzztime "$time" -fuzzminimizetime 2s -parallel 2 "$pkg" 2>&1 | tee "$log"
	passed || failed="$failed $pkg:$target"
done
[ -z "$failed" ] || { echo "failed:$failed"; exit 1; }
