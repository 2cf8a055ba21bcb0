#!/bin/sh
# What a message costs whose user is on another node, beside one to a user of the same
# node, a NATS cluster used directly and, if centrifugo and redis-server are on the PATH,
# three Centrifugo with their broker: processor time of all servers, and the time until it
# has arrived. The arms take turns in every round, in a network of their own. Prints a table
# in Markdown. Needs python3.
#
#   scripts/bench/fleet.sh [ROUNDS]       5 if left out: about 4 minutes
#   RATE=2000 WINDOW=6 scripts/bench/fleet.sh
#   CROWD=1 scripts/bench/fleet.sh 3      instead: stored messages, backlogs and a broadcast; 8 minutes
set -eu
if [ -z "${BENCH_ALONE:-}" ]; then
	BENCH_ALONE=1 exec unshare -rn "$0" "$@"
fi
ip link set lo up
rounds=${1:-5}
cd "$(dirname "$0")/../.."
name=bench-fleet
. scripts/bench/lib.sh

# node N FLAG...: one of the fleet, with ports that end in N.
node() {
	n=$1
	shift
	mkdir "$dir/$n"
	"$dir/pushd" --auth none --listen "127.0.0.1:1750$n" --private "127.0.0.1:1751$n" --admin-socket "$dir/$n/admin.sock" \
		--state-dir "$dir/$n" --node-name "n$n" --log-level error ${CROWD:+--inbox 3} "$@" &
	pids="$pids $!"
}
node 1 --keeper-api 127.0.0.1:17520 --keeper-raft 127.0.0.1:17521
node 2 --keeper 127.0.0.1:17520
node 3 --keeper 127.0.0.1:17520

ours=$pids nats= peers=
"${GO:-go}" build -o "$dir/nats-server" github.com/nats-io/nats-server/v2
for n in 1 2 3; do
	echo 'ping_interval: "1h"' >"$dir/nats$n.conf" # the users here answer none
	[ -z "${CROWD:-}" ] || echo "jetstream {store_dir: '$dir/nats$n', sync_interval: always}" >>"$dir/nats$n.conf"
	"$dir/nats-server" -n "n$n" -c "$dir/nats$n.conf" -a 127.0.0.1 -p "1753$n" --cluster_name bench --cluster "nats://127.0.0.1:1754$n" --routes nats://127.0.0.1:17541 2>/dev/null &
	nats="$nats $!"
done
if command -v centrifugo >/dev/null && command -v redis-server >/dev/null; then
	redis-server --bind 127.0.0.1 --save '' >/dev/null &
	peers=$!
	echo '{"engine":{"type":"redis"},"client":{"insecure":true,"ping_interval":"1h"},"http_api":{"insecure":true},"sse":{"enabled":true},
		"channel":{"namespaces":[{"name":"kept","history_size":100,"history_ttl":"1h","force_recovery":true}]},
		"usage_stats":{"disabled":true},"log":{"level":"error"}}' >"$dir/centrifugo.json"
	sleep 1
	for n in 1 2 3; do
		centrifugo -c "$dir/centrifugo.json" -a 127.0.0.1 -p "1755$n" >&2 &
		peers="$peers $!"
	done
fi
pids="$ours $nats $peers"
if [ -n "${CROWD:-}" ]; then
	"${GO:-go}" build -o "$dir/baseline" ./pushd/store/engine/baseline
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=bench -addext subjectAltName=IP:127.0.0.1 \
		-keyout "$dir/key.pem" -out "$dir/cert.pem" 2>/dev/null
	shaped=
	for n in 1 2 3; do
		echo "server_name: s$n, listen: '127.0.0.1:1756$n', ping_interval: '1h', jetstream {store_dir: '$dir/shaped$n', sync_interval: always}
			cluster {name: shaped, listen: '127.0.0.1:1757$n', routes: ['nats://127.0.0.1:17571']
				tls {cert_file: '$dir/cert.pem', key_file: '$dir/key.pem', ca_file: '$dir/cert.pem'}}" >"$dir/shaped$n.conf"
		"$dir/baseline" "$dir/shaped$n.conf" "127.0.0.1:1758$n" &
		shaped="$shaped $!"
	done
	pids="$pids $shaped"
	prlimit --nofile=12000: python3 -B scripts/bench/bench_crowd.py "$rounds" "$ours" "$nats" "$shaped" "$peers"
	exit
fi

PYTHONPATH=scripts/bench python3 -B - "$rounds" "${WINDOW:-2}" "${RATE:-1000}" "$ours" "$nats" "$peers" <<'END'
import json, sys, bench_lib
from bench_lib import *

rounds, window, rate = int(sys.argv[1]), float(sys.argv[2]), int(sys.argv[3])
pids, nats, peers = (text.split() for text in sys.argv[4:])
users = 100

def ask(s, who):
    s.sendall(post(b"/v1/send", b'{"user":"%s","data":%s}' % (who, data)))
    return json.loads(s.recv(4096).split(b"\r\n\r\n", 1)[1])

def until(what, f):
    for _ in range(300):
        try:
            if f(): return
        except OSError: pass
        time.sleep(0.1)
    sys.exit("bench-fleet: timed out waiting for: " + what)

def here(i): return b"h%04d" % i
def there(i): return b"t%04d" % i

until("nodes answer", lambda: [dial(17500 + n) and dial(17510 + n) for n in (1, 2, 3)])
for i in range(users):
    subscribe(dial(17501), b"GET /connect?user=%s HTTP/1.1\r\nHost: x\r\n\r\n" % here(i))
    subscribe(dial(17502), b"GET /connect?user=%s HTTP/1.1\r\nHost: x\r\n\r\n" % there(i))
first = dial(17511)
for i in range(users):
    until("a message reaches the other node", lambda: ask(first, there(i)).get("delivered") == 1)
    ask(first, here(i))

def nats_client(port):
    until("NATS answers", lambda: dial(port))
    s = dial(port)
    s.recv(4096)
    s.sendall(b'CONNECT {"verbose":false}\r\n')
    return s

for i in range(users):
    subscribe(nats_client(17532), b"SUB %s 1\r\nPING\r\n" % there(i))
    if peers:
        until("Centrifugo answers", lambda: dial(17551) and dial(17552))
        subscribe(dial(17552), post(b"/connection/sse", b'{"id":1,"connect":{}}\n{"id":2,"subscribe":{"channel":"%s"}}' % there(i)))

def many(form, name, i, n): return [form % (name((i + k) % users), data) for k in range(n)]
def stream(name, n):
    def f(s, i):
        lines = b"".join(many(b'{"user":"%s","data":%s}\n', name, i, n))
        s.sendall(b"%x\r\n%s\r\n" % (len(lines), lines))
    return f
def call(name, n):
    return lambda s, i: asked(s, post(b"/v1/send", b'{"users":["%s"],"data":%s}' % (b'","'.join(name((i + k) % users) for k in range(n)), data)))
def direct(n): return lambda s, i: s.sendall(b"".join(many(b"PUB %s 200\r\n%s\r\n", there, i, n)))
def batch(n):
    s, used = None, 0
    def f(_, i):
        nonlocal s, used
        if time.monotonic() - used > 1: s = dial(17551)  # it ends connections that are silent
        used = time.monotonic()
        asked(s, post(b"/api/batch", b'{"parallel":true,"commands":[%s]}' % b",".join(many(b'{"publish":{"channel":"%s","data":%s}}', there, i, n))))
    return f

sizes, arms = (1, 10, 50), {}
for n in sizes:
    arms["pushd, same node", n] = Arm(pids, stream(here, n), [open_stream(17511)], n)
    arms["pushd, another node", n] = Arm(pids, stream(there, n), [open_stream(17511)], n)
    arms["pushd by calls, same node", n] = Arm(pids, call(here, n), [first], n)
    arms["pushd by calls, another node", n] = Arm(pids, call(there, n), [first], n)
    arms["NATS cluster", n] = Arm(nats, direct(n), [nats_client(17531)], n)
    if peers:
        arms["Centrifugo and Redis", n] = Arm(peers, batch(n), [None], n)
measure(arms, rounds, window, rate, users)

def way(a, i):
    had, begin = bench_lib.got, time.monotonic()
    a.send(a.conns[0], i)
    time.sleep(0.005)
    return (bench_lib.came - begin) * 1e6 if bench_lib.got > had else 5000

print("%d messages a second, %d rounds of %g s; CPU-seconds of all servers for 10,000 (least, most).\n" % (rate, rounds, window))
print("| | one at a time | 10 | 50 | one has arrived after, p50 |\n|---|--:|--:|--:|--:|")
for name in dict.fromkeys(name for name, _ in arms):
    print("| %s | %s | %.0f us |" % (name, " | ".join(middle(arms[name, n].cost) for n in sizes), statistics.median(way(arms[name, 1], i) for i in range(300))))
END
