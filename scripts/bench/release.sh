#!/bin/sh
# What a message costs in this checkout beside an earlier release: CPU time of all servers, on a lone
# node and in a fleet of three. The builds take turns in every round, in a network of their own.
# Prints a table in Markdown. Needs python3.
#
#   scripts/bench/release.sh OLD_PUSHD [ROUNDS]     9 rounds if left out: about 4 minutes
#   ROWS='lone' RATE=4000 WINDOW=2 scripts/bench/release.sh OLD_PUSHD
set -eu
if [ -z "${BENCH_ALONE:-}" ]; then
	BENCH_ALONE=1 exec unshare -rn "$0" "$@"
fi
ip link set lo up
old=$(realpath "${1:?pass the path of the earlier release pushd binary}")
cd "$(dirname "$0")/../.."
name=bench-release
. scripts/bench/lib.sh

# node PROGRAM N FLAG...: a node whose ports end in N. Both fleets have the same node names, and so the same owners.
node() {
	program=$1 n=$2
	shift 2
	mkdir "$dir/$n"
	"$program" --auth none --listen "127.0.0.1:175$n" --private "127.0.0.1:176$n" --admin-socket "$dir/$n/admin.sock" \
		--state-dir "$dir/$n" --node-name "n${n#?}" --advertise "http://127.0.0.1:175$n" --log-level error "$@" &
	pids="$pids $!"
}
build=1
for pushd in "$old" "$dir/pushd"; do
	node "$pushd" ${build}0 --keeper off --inbox 1 --inbox-sync 1s
	node "$pushd" ${build}1 --fleet 127.0.0.1:177${build}1 --keeper-api 127.0.0.1:178${build}0 --keeper-raft 127.0.0.1:178${build}1
	node "$pushd" ${build}2 --fleet 127.0.0.1:177${build}2 --keeper 127.0.0.1:178${build}0
	node "$pushd" ${build}3 --fleet 127.0.0.1:177${build}3 --keeper 127.0.0.1:178${build}0
	build=2
done

PYTHONPATH=scripts/bench python3 -B - "${2:-9}" "${WINDOW:-1}" "${RATE:-1000}" "${ROWS:-}" $pids <<'END'
import json, sys, urllib.request
from bench_lib import *

rounds, window, rate, only, pids = int(sys.argv[1]), float(sys.argv[2]), int(sys.argv[3]), sys.argv[4], sys.argv[5:]
users = 100

def call(port, path, body=None):
    return json.load(urllib.request.urlopen("http://127.0.0.1:%d%s" % (port, path), body))

def until(what, f):
    for _ in range(600):
        try:
            if f(): return
        except OSError: pass
        time.sleep(0.1)
    sys.exit("bench-release: timed out waiting for: " + what)

for build in 10, 20:
    until("the store works", lambda: call(17600 + build, "/v1/send", b'{"user":"x","class":"stored","data":1}').get("stored"))
    until("the nodes are linked", lambda: all(len(call(17600 + build + n, "/v1/stats").get("links", [])) == 2 for n in (1, 2, 3)))

anywhere = [b"a%04d" % i for i in range(users)]
owned = []  # by node 22, which /v1/dispatch therefore names
for i in range(100 * users):
    if len(owned) < users and ":17522/" in call(17621, "/v1/dispatch?user=o%04d" % i)["urls"][0] + "/":
        owned.append(b"o%04d" % i)

def stream(names, n, more):
    def f(s, i):
        lines = b"".join(b'{"user":"%s",%s"data":%s}\n' % (names[(i + k) % users], more, data) for k in range(n))
        s.sendall(b"%x\r\n%s\r\n" % (len(lines), lines))
    return f

# A row has the node of the publisher, the node of the users, the users, and further fields.
rows = {"lone node": (0, 0, anywhere, b""),
        "lone node, stored": (0, 0, [b"s%04d" % i for i in range(users)], b'"class":"stored",'),
        "another node": (1, 2, anywhere, b""),
        "another node, which owns the user": (1, 2, owned, b"")}
rows = {name: row for name, row in rows.items() if only in name}
arms = {}
for name, (entry, gateway, names, more) in rows.items():
    for b, build in enumerate((10, 20)):
        for who in names:
            subscribe(dial(17500 + build + gateway), b"GET /connect?user=%s HTTP/1.1\r\nHost: x\r\n\r\n" % who)
        servers = pids[4 * b + 1:4 * b + 4] if entry else pids[4 * b:4 * b + 1]
        for n in 1, 10:
            arms[name, n, build] = Arm(servers, stream(names, n, more), [open_stream(17600 + build + entry)], n)
measure(dict(sorted(arms.items())), rounds, window, rate, users)

print("%d messages a second, %d rounds of %g s. CPU-seconds for 10,000 messages, and the ratio's median (least–most).\n" % (rate, rounds, window))
print("| | batch | earlier release | this build | ratio |\n|---|--:|--:|--:|--:|")
for name in rows:
    for n in 1, 10:
        before, now = arms[name, n, 10].cost, arms[name, n, 20].cost
        print("| %s | %d | %.2f | %.2f | %s |" % (name, n, statistics.median(before), statistics.median(now), middle([b / a for a, b in zip(before, now)])))
END
