#!/bin/sh
# bench-inbox.sh [N]: what N (200,000) stored messages cost by the inbox of a node, beside
# JetStream used directly, in turn three times; how long 10,000 users who come at once
# wait for 5 messages each; what an inbox takes in memory.
set -eu
cd "$(dirname "$0")/.."
n=${1:-200000}
test=$(mktemp -d)
trap 'rm -rf "$test"' EXIT
go test -c -o "$test/inbox" ./pushd/store/inbox
cd "$test"
for _ in 1 2 3; do
	./inbox -test.run '^$' -test.bench Store -test.benchtime "${n}x" | grep ^Benchmark
done
for what in ComeBack Memory; do # apart: what one leaves on the heap would count for the other
	./inbox -test.run '^$' -test.bench $what -test.benchtime 1x | grep ^Benchmark
done
