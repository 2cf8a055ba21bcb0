#!/bin/sh
# Measures the routing lock of three nodes at full rate, with pushctl's own probes. One node has the publisher, one
# has the clients, and the third is only an owner. Prints a table in Markdown. Needs root and jq.
#
#   scripts/bench/lock.sh [ROUNDS]       3 if left out: about a minute
set -eu
cd "$(dirname "$0")/../.."
name=bench-lock
rounds=${1:-3}
. scripts/bench/lib.sh
nodes="publisher clients owner"

# start NAME PORT FLAG...: starts a node on three consecutive ports.
start() {
	home=$dir/$1
	port=$2
	shift 2
	mkdir "$home"
	"$dir/pushd" --auth none --node-name "${home##*/}" --listen "127.0.0.1:$port" --private "127.0.0.1:$((port + 1))" --fleet "127.0.0.1:$((port + 2))" \
		--admin-socket "$home/admin.sock" --state-dir "$home" --log-level error "$@" &
	echo $! >"$home/pid"
	pids="$pids $!"
}
stats() { "$dir/pushctl" --node "$dir/$1/admin.sock" stats -o json; }

# await NODE CONDITION: waits until the node's statistics meet a jq condition.
await() {
	tries=0
	until [ "$(stats "$1" 2>/dev/null | jq "$2")" = true ]; do
		tries=$((tries + 1))
		[ $tries -lt 60 ] || die "the node \"$1\" did not reach $2"
		sleep 0.5
	done
}

# measure KIND SECONDS FLAG...: runs a probe on all nodes at once. SECONDS is a jq filter that sums up a report.
measure() {
	kind=$1
	seconds=$2
	shift 2
	stats clients >"$dir/before"
	probes=
	for node in $nodes; do
		"$dir/pushctl" probe "$kind" --pid "$(cat "$dir/$node/pid")" --duration 8s --top 1000 --max-cpu 0 -o json "$@" >"$dir/$node/report" &
		probes="$probes $!"
	done
	for probe in $probes; do wait "$probe"; done
	rate=$(stats clients | jq -s '(.[1].totals.delivered - .[0].totals.delivered) / (.[1].uptime_seconds - .[0].uptime_seconds)' "$dir/before" -)
	for node in $nodes; do
		jq -c --arg kind "$kind" --arg node "$node" --argjson round "$round" --argjson rate "$rate" \
			"{\$kind, \$node, \$round, \$rate, us: (($seconds) / .watched_seconds / \$rate * 1e6)}" "$dir/$node/report"
	done >>"$dir/results"
}

start publisher 17600 --keeper-api 127.0.0.1:17630 --keeper-raft 127.0.0.1:17631
start clients 17610 --keeper 127.0.0.1:17630
start owner 17620 --keeper 127.0.0.1:17630
for node in $nodes; do await "$node" '(.links | length) == 2'; done
"$dir/pushctl" --node "$dir/publisher/admin.sock" bench soak --addr 127.0.0.1:17610 --conns 3000 --rate max --for 1h --report '' >/dev/null 2>&1 &
pids="$pids $!"
await clients '.totals.delivered > 300000'

for round in $(seq "$rounds"); do
	# The function step runs exactly while the lock is held.
	measure cpu '(.functions[] | select(.func | endswith("(*Fleet).step")).all_samples) / .hertz' --hertz 499
	measure lock '[.sites[] | select(.stack[3].func // "" | endswith("(*Fleet).locked")).total_seconds] | add // 0' --go
	echo "$name: round $round of $rounds" >&2
done

jq -rs '
	def span: [min, max | . * 100 | round / 100] | "\(.[0])-\(.[1])";
	def cell($kind): map(select(.kind == $kind).us) | span;
	"| Node | Holding the lock, µs per message | Waiting for it |", "|---|--:|--:|",
	(group_by(.node)[] | "| \(.[0].node) | \(cell("cpu")) | \(cell("lock")) |"),
	"", "Thousand messages/s: \(map(.rate / 1000 | round) | span)",
	"Calculated ceiling, in million messages/s per node: \(map(select(.kind == "cpu")) | group_by(.round) | map(1 / (map(.us) | add)) | span)"
' "$dir/results"
