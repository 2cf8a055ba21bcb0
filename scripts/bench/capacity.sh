#!/bin/sh
# Checks "pushctl tee capacity" against real load. For each planted limit, the command
# measures a shadow with mirrored traffic. "pushctl bench soak" then loads a regular node
# with the same limit, in steps of 5 % of the predicted load, until it misses the same goal.
# Fails if a limit is misnamed, or if the prediction is more than 20 % off.
# Needs root (for control groups), curl and jq, and takes about 4 minutes for each limit.
#
#   scripts/bench/capacity.sh [cpu_quota] [lock] [memory]
#
# OUT=DIR keeps the reports. BIN=DIR uses programs that were built with -tags plant.
set -eu
cd "$(dirname "$0")/../.."
step=${STEP:-10s} goal=0.25 # p99, in seconds
dir=$(mktemp -d)
bin=${BIN:-$dir} out=${OUT:-$dir}
export XDG_STATE_HOME="$dir/journals" # for the journals of pushctl tee
production= traffic= limited= group= status=0

end() { for pid in "$@"; do kill -9 "$pid" 2>/dev/null && wait "$pid" 2>/dev/null || true; done; }
end_limited() {
	end $limited
	[ -z "$group" ] || rmdir "$group"
	limited= group=
}
trap 'end $traffic $production; end_limited; rm -rf "$dir"' EXIT
trap 'exit 1' INT TERM
[ -n "${BIN:-}" ] || "${GO:-go}" build -tags plant -o "$dir/" ./pushd ./pushctl

# make_group CONTROLLER V1_FILE V2_FILE VALUE
make_group() {
	if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
		group=/sys/fs/cgroup/bench-capacity-$$ file=$3
	else
		own=$(awk -F: -v c="$1" '$2 ~ "(^|,)" c "(,|$)" { print $3 }' /proc/self/cgroup)
		group=/sys/fs/cgroup/$1$own/bench-capacity-$$ file=$2
	fi
	mkdir "$group"
	echo "$4" >"$group/$file"
}

# serve NAME FLAG...: becomes a node, inside the control group if there is one.
serve() {
	name=$1
	shift
	[ -z "$group" ] || echo 0 >"$group/cgroup.procs"
	exec "$bin/pushd" --node-name "$name" --auth none --keeper off --loops 1 --listen 127.0.0.1:0 --private 127.0.0.1:0 \
		--admin-socket "$dir/$name.sock" --state-dir "$(mktemp -d -p "$dir")" --log-level error \
		--knob recorder.trigger_sched=0s --knob recorder.trigger_wait=0s "$@"
}

# await NAME CONNECTIONS
await() {
	for _ in $(seq 100); do
		have=$("$bin/pushctl" --node "$dir/$1.sock" stats -o json 2>/dev/null | jq .connections.total)
		[ "${have:--1}" -lt "$2" ] || return 0
		sleep 0.3
	done
	echo "bench-capacity: $1 did not start" >&2
	exit 1
}

# start_limited FLAG...: starts lab-1 with the planted limit.
start_limited() {
	plant=
	case $limit in
	cpu_quota) make_group cpu cpu.cfs_quota_us cpu.max 10000 ;; # of 100 ms
	memory) make_group memory memory.limit_in_bytes memory.max 36M ;;
	lock) plant=bottleneck ;;
	esac
	(export PUSHD_PLANT=$plant && serve lab-1 "$@") &
	limited=$!
	await lab-1 0
}

# age scrapes lab-1 until its heap has the size of a node that has been running for a while.
age() {
	for _ in $(seq 200); do
		curl -sf --unix-socket "$dir/lab-1.sock" http://localhost/metrics >/dev/null
	done
}

# soak NAME LOAD TIME: becomes the load generator.
soak() {
	exec "$bin/pushctl" --node "$dir/$1.sock" bench soak --conns "$(jq -n "$conns * $2 | round")" --rate "$(jq -n "$rate * $2 | round")/s" \
		--size 200 --for "$3" --report '' --allow-invalid -o json
}

# meets_goal LOAD
meets_goal() {
	(soak lab-1 "$1" "$step") >"$dir/soak.json" 2>"$dir/soak.log" || {
		cat "$dir/soak.log" >&2
		if [ ! -s "$dir/soak.json" ] && kill -0 "$limited" 2>/dev/null; then
			exit 1 # the generator has failed, not the node
		fi
		return 1
	}
	jq -e ".figures[] | select(.name == \"latency_p99\") | .value < $goal" "$dir/soak.json" >/dev/null
}

echo '| Planted limit | Named limit | Predicted headroom | A real node misses the goal at | Difference |'
echo '|---|---|---|---|---|'
for limit in ${*:-cpu_quota lock memory}; do
	case $limit in
	cpu_quota) conns=100 rate=500 ;;
	lock) conns=50 rate=15 ;;
	memory) conns=300 rate=20 ;;
	*) echo "bench-capacity: unknown limit $limit" >&2 && exit 2 ;;
	esac
	serve gw-1 --knob tap.cpu_percent_max=100 &
	production=$!
	await gw-1 0
	soak gw-1 1 30m >/dev/null 2>&1 &
	traffic=$!
	await gw-1 "$conns"
	start_limited --shadow
	"$bin/pushctl" tee capacity --from "$dir/gw-1.sock" --to "$dir/lab-1.sock" --sample 100% --start 4x --max 128x --step "$step" \
		--goal "latency.p99 < ${goal}s" --allow cpu --allow p99 --report "$out/$limit.png" -o json >"$out/$limit.json" || [ $? = 3 ]
	end $traffic $production
	traffic= production=
	end_limited
	named=$(jq -r .limit "$out/$limit.json") holds=$(jq .holds "$out/$limit.json")

	start_limited
	age
	for percent in $(seq 80 5 150); do
		real=$(jq -n "$holds * $percent / 100") met=yes
		echo "$limit: a real node at ${real}x" >&2
		meets_goal "$real" || met=no
		[ $met = yes ] || break
		sleep 2 # for the connections to close
	done
	end_limited
	difference=$(((10000 + percent / 2) / percent - 100))
	[ $met = no ] || real="over $real"
	echo "| $limit | $named | ${holds}x | ${real}x | $difference % |"
	[ "$named" = "$limit" ] && [ "${difference#-}" -le 20 ] || status=1
done
exit $status
