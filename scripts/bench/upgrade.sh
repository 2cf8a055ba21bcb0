#!/bin/sh
# scripts/bench/upgrade.sh N: a node with N connections, half of them with TLS and resumable, and
# RATE messages per second (5000) goes on with another build TIMES times (10), to and
# fro, one each EVERY (at once), and tells how long clients waited. It fails when one is
# closed, a message is lost, doubled or out of order, or the node grows. TLS=off leaves
# TLS out, whose clients need memory. GC=between lets the clients and publishers collect
# their garbage only between upgrades, which leaves the delay that the node causes.
# For an hour, and for as many as there is room for:
#
#   RATE=200 TIMES=60 EVERY=1m scripts/bench/upgrade.sh 2000
#   RATE=100 TIMES=1 TLS=off scripts/bench/upgrade.sh 900000
set -eu
cd "$(dirname "$0")/../.."
UPGRADE_CONNS=${1:-100000}
UPGRADE_RATE=${RATE:-5000}
UPGRADE_TIMES=${TIMES:-10}
UPGRADE_EVERY=${EVERY:-}
UPGRADE_TLS=${TLS:-}
UPGRADE_GC=${GC:-}

# As in scripts/bench/conns.sh: a table of descriptors per loop where one does not do. So many
# heartbeats of idle connections would take both cores of a small machine.
room=$(($(ulimit -n) - 600))
UPGRADE_FLAGS="--loops $(nproc)"
if [ "$UPGRADE_CONNS" -gt "$room" ]; then
	UPGRADE_FLAGS="--unshare-files --loops $(((UPGRADE_CONNS + UPGRADE_CONNS / 20) / room + 1))"
	for proto in ws sse stream; do
		UPGRADE_FLAGS="$UPGRADE_FLAGS --knob heartbeat.$proto.timeout=20m --knob heartbeat.$proto.interval=10m"
	done
fi
UPGRADE_FLAGS="$UPGRADE_FLAGS --knob conns.max=$((UPGRADE_CONNS + 1000))"
export UPGRADE_CONNS UPGRADE_RATE UPGRADE_TIMES UPGRADE_FLAGS UPGRADE_EVERY UPGRADE_TLS UPGRADE_GC
exec "${GO:-go}" test -tags e2e,long -count=1 ./pushd/e2e -run '^TestUpgradeMany$' -v -timeout 2h
