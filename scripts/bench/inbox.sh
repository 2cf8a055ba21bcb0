#!/bin/sh
# scripts/bench/inbox.sh [N]: what N (200,000) stored messages cost by the inbox of a node, beside
# JetStream used directly, in turn three times; the memory per user; and the cost of a
# reconnect storm, a survey and ack_timeout in stores of different sizes, up to 1.5 GB.
set -eu
cd "$(dirname "$0")/../.."
n=${1:-200000}
test=$(mktemp -d)
trap 'rm -rf "$test"' EXIT
go test -tags integration -c -o "$test/inbox" ./pushd/store/inbox
cd "$test"
for _ in 1 2 3; do
	./inbox -test.run '^$' -test.bench Store -test.benchtime "${n}x" | grep ^Benchmark
done
for what in Memory Scale LimitedStorm AckTimeout; do # apart: what one leaves on the heap would count for the other
	./inbox -test.run '^$' -test.bench $what -test.benchtime 1x | grep ^Benchmark
done
./inbox -test.run '^$' -test.bench 'Ack$' -test.benchtime 20000x | grep ^Benchmark
