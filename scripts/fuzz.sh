#!/bin/sh
# fuzz.sh TIME: runs every fuzz target of the tree for TIME, one after another, and lists those that failed.
# A crash leaves its input in the package's testdata/fuzz: commit it with the fix.
set -eu
cd "$(dirname "$0")/.."
time=${1:-60s}
failed=
for found in $(git grep --untracked -o '^func Fuzz[A-Za-z0-9_]*' -- '*_test.go' | sed 's/func //'); do
	pkg=./$(dirname "${found%:*}") target=${found#*:}
	echo "== $pkg $target"
	go test -trimpath -run '^$' -fuzz "^$target\$" -fuzztime "$time" -fuzzminimizetime 2s -parallel 2 "$pkg" || failed="$failed $pkg:$target"
done
[ -z "$failed" ] || { echo "failed:$failed"; exit 1; }
