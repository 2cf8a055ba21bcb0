#!/bin/sh
# scripts/bench/conns.sh N: one node with N WebSockets from this machine, which then get
# 1000 messages per second for FOR (30s). Beyond the descriptor limit the node
# gives each loop a file table of its own. Reports go to bin/. PING_SECONDS changes the heartbeat interval.
# It opens at most 10,000 connections a second (RAMP), and needs the commands unshare and ip.
#
# With TLS=on they are wss://. A storm, as after a restart, with 200 clients beside it
# who are connected already and get 500 messages a second:
#
#   TLS=on RAMP=max BESIDE=200 FOR=5s scripts/bench/conns.sh 20000
set -eu
# The run gets a network namespace with a hash table for all its sockets (Linux 6.1 or later). With the machine's table,
# which has a bucket for every 100 KB of memory, finding the socket of a packet takes a quarter of a heartbeat's time.
if [ -z "${BENCH_ALONE:-}" ]; then
	BENCH_ALONE=1 exec unshare -rn sh -c 'echo 4194304 >/proc/sys/net/ipv4/tcp_child_ehash_entries; exec unshare -n "$@"' sh "$0" "$@"
fi
ip link set lo up
cd "$(dirname "$0")/../.."
conns=${1:-200000}
for=${FOR:-30s}

# A table holds the limit less what the process itself needs. One for all is
# cheaper, so more are made only when one does not do.
room=$(($(ulimit -n) - 600))
loops=$(nproc)
unshare=
if [ "$conns" -gt "$room" ]; then
	unshare=--unshare-files
	loops=$(((conns + conns / 20) / room + 1))
	[ "$loops" -lt "$(nproc)" ] && loops=$(nproc)
fi

# About 4.2 KB per socket, nearly all of it in the kernel, and 2 GB that stay free.
need=$((conns / 1000 * 9 / 1000 + 2))
free=$(awk '/MemAvailable/ { print int($2 / 1024 / 1024) }' /proc/meminfo)
if [ "$free" -lt "$need" ]; then
	echo "bench: $conns connections need about $need GB, $free GB are free; use fewer connections" >&2
	exit 1
fi

dir=$(mktemp -d)
node=
beside=
sampler=
failed=0
stop() {
	trap - INT TERM EXIT
	[ -n "$sampler" ] && kill "$sampler" 2>/dev/null
	[ -n "$beside" ] && kill "$beside" 2>/dev/null && wait "$beside"
	[ -n "$node" ] && kill "$node" 2>/dev/null && wait "$node"
	rm -rf "$dir"
}
trap stop INT TERM EXIT

heartbeat=
[ -z "${PING_SECONDS:-}" ] || heartbeat="--knob heartbeat.ws.timeout=$((3 * PING_SECONDS))s --knob heartbeat.ws.interval=${PING_SECONDS}s"

listen="--listen 127.0.0.1:17400"
tls=
if [ -n "${TLS:-}" ]; then
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=push.test \
		-keyout "$dir/key.pem" -out "$dir/cert.pem" 2>/dev/null
	listen="--listen 127.0.0.1:17402 --listen-tls 127.0.0.1:17400 --tls-cert $dir/cert.pem --tls-key $dir/key.pem"
	tls=--tls
fi

bin/pushd --auth none $listen --private 127.0.0.1:17401 \
	--admin-socket "$dir/admin.sock" --state-dir "$dir" --keeper off --log-level warn \
	--loops "$loops" $unshare $heartbeat --knob conns.max="$((conns + 1000))" &
node=$!
tries=0
until bin/pushctl --node "$dir/admin.sock" stats >/dev/null 2>&1; do
	tries=$((tries + 1))
	kill -0 "$node" 2>/dev/null && [ $tries -lt 100 ] || exit 1
	sleep 0.1
done
echo "bench: $conns connections, $loops loops, $(ulimit -n) descriptors per table"
if [ -n "${BESIDE:-}" ]; then
	bin/pushctl --node "$dir/admin.sock" bench soak --addr 127.0.0.1:17400 $tls --conns "$BESIDE" --rate 500/s --for 1h \
		--report '' --allow-invalid >"$dir/beside" &
	beside=$!
	sleep 5
fi
slab() { awk '/^Slab:/ { print $2 }' /proc/meminfo; }
slab >"$dir/slab"
while sleep 1; do slab; done >>"$dir/slab" &
sampler=$!
bin/pushctl --node "$dir/admin.sock" bench soak --addr 127.0.0.1:17400 $tls \
	--conns "$conns" ${FLAGS:-} --ramp "${RAMP:-10000/s}" --rate "${RATE:-1000/s}" --for "$for" --report "bin/conns-$conns" || failed=1
# Both ends of each connection are on this machine.
awk -v sockets=$((2 * conns)) 'NR == 1 { first = $1 } $1 > most { most = $1 }
	END { printf "kernel memory per socket: %d B (peak growth of the slab, for the whole machine)\n", (most - first) * 1024 / sockets }' "$dir/slab"
if [ -n "$beside" ]; then
	kill "$beside"
	wait "$beside" || true
	beside=
	echo "clients that were already connected:"
	cat "$dir/beside"
fi
began=$(date +%s)
kill "$node"
wait "$node" || { echo "bench: the node did not stop cleanly" >&2 && failed=1; }
node=
echo "the node stopped in $(($(date +%s) - began)) s"
exit "$failed"
