#!/bin/sh
# What TLS with clients costs a node: user memory of an idle connection, full
# handshakes (ECDSA P-256), and messages of 200 B, 1000 a second to one of all
# clients each; beside a node without TLS, one behind HAProxy, nginx with its push
# module, and nats-server, if they are installed (apt-get install haproxy
# libnginx-mod-nchan nats-server). All take a turn in every round, begun at another
# one each time, in a network of their own. Prints a table in Markdown. Needs python3.
#
#   scripts/bench/tls.sh [ROUNDS]       5 if left out: about three minutes
#   CONNS=1000 RATE=100 WINDOW=6 scripts/bench/tls.sh
set -eu
if [ -z "${BENCH_ALONE:-}" ]; then
	BENCH_ALONE=1 exec unshare -rn "$0" "$@"
fi
ip link set lo up
rounds=${1:-5}
cd "$(dirname "$0")/../.."
name=bench-tls
. scripts/bench/lib.sh
export OPENSSL_CONF=/dev/null # a machine's own may begin with a curve that costs five times as much
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=push.test \
	-keyout "$dir/key.pem" -out "$dir/cert.pem" 2>/dev/null
cat "$dir/cert.pem" "$dir/key.pem" >"$dir/push.pem"

# node ARM PORT FLAG...: clients without TLS at PORT, its server API behind it.
arms=
node() {
	arm=$1 port=$2
	shift 2
	mkdir "$dir/$arm"
	"$dir/pushd" --auth none --listen "127.0.0.1:$port" --private "127.0.0.1:$((port + 1))" --admin-socket "$dir/$arm/admin.sock" \
		--state-dir "$dir/$arm" --keeper off --log-level error "$@" &
	pids="$pids $!" arms="$arms $arm=$!"
}
tls="--tls-cert $dir/push.pem --tls-key $dir/push.pem"
node plain 17500
node tls 17510 --listen-tls 127.0.0.1:17512 $tls --knob tls.own_records=on
node library 17520 --listen-tls 127.0.0.1:17522 $tls --knob tls.own_records=off
if command -v haproxy >/dev/null; then
	node haproxy 17530 # without tokens, a node does not take the PROXY protocol
	sed "s| :443 | 127.0.0.1:17532 |; s| :8443 | 127.0.0.1:17534 |; s|/etc/haproxy/push.pem|$dir/push.pem|; s|127.0.0.1:7402 send-proxy[-v2]*|127.0.0.1:17530|" \
		examples/haproxy.cfg >"$dir/haproxy.cfg"
	haproxy -db -f "$dir/haproxy.cfg" &
	pids="$pids $!" arms="$arms,$!"
fi
if command -v nginx >/dev/null && [ -f /usr/lib/nginx/modules/ngx_nchan_module.so ]; then
	cat >"$dir/nginx.conf" <<-END
		load_module /usr/lib/nginx/modules/ngx_nchan_module.so;
		user root; worker_processes 1; daemon off; pid $dir/nginx.pid; error_log $dir/nginx.log;
		events { worker_connections 15000; }
		http {
			access_log off; keepalive_requests 100000000; keepalive_timeout 1h; client_header_timeout 1h; client_body_temp_path $dir; proxy_temp_path $dir;
			fastcgi_temp_path $dir; uwsgi_temp_path $dir; scgi_temp_path $dir;
			ssl_certificate $dir/push.pem; ssl_certificate_key $dir/push.pem; ssl_protocols TLSv1.2 TLSv1.3;
			server {
				listen 127.0.0.1:17541;
				listen 127.0.0.1:17542 ssl;
				location /send { nchan_publisher http; nchan_channel_id \$arg_user; nchan_store_messages off; }
				location /connect { nchan_subscriber eventsource; nchan_channel_id \$arg_user; }
			}
		}
	END
	nginx -c "$dir/nginx.conf" &
	pids="$pids $!" arms="$arms nginx=$!"
fi
if command -v nats-server >/dev/null; then
	cat >"$dir/nats.conf" <<-END
		listen: 127.0.0.1:17552, ping_interval: "1h", allow_non_tls: true
		tls { cert_file: "$dir/push.pem", key_file: "$dir/push.pem" }
	END
	nats-server -c "$dir/nats.conf" >"$dir/nats.log" 2>&1 &
	pids="$pids $!" arms="$arms nats=$!"
fi
sleep 2

PYTHONPATH=scripts/bench python3 -B - "$rounds" "${WINDOW:-3}" "${RATE:-1000}" "${CONNS:-2000}" $arms <<'END'
import re, sys
from bench_lib import *

rounds, window, rate, users = int(sys.argv[1]), float(sys.argv[2]), int(sys.argv[3]), int(sys.argv[4])
ports = {"plain": 17500, "tls": 17512, "library": 17522, "haproxy": 17532, "nginx": 17542, "nats": 17552}
trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
trust.check_hostname, trust.verify_mode = False, ssl.CERT_NONE

def client(name):
    s = dial(ports[name])
    if name == "nats":
        s.recv(4096)  # it speaks first, without TLS
    return s if name == "plain" else trust.wrap_socket(s, do_handshake_on_connect=False)

def shake(name):
    """As many handshakes at once, as after a restart."""
    some = [client(name) for _ in range(20)]
    for s in some:
        s.setblocking(False)
        try:
            s.do_handshake()
        except ssl.SSLWantReadError:
            s.setblocking(True)
    for s in some:
        s.do_handshake()
        s.close()

def nats(s, i):
    s.sendall(b"PUB %s %d\r\n%s\r\n" % (user(i), len(data), data))

def nats_publisher():
    s = dial(17552)
    s.recv(4096)
    s.sendall(b'CONNECT {"verbose":false}\r\n')
    return s

def memory():
    """Bytes of user memory of each arm, when garbage is collected."""
    for port in (17501, 17511, 17521, 17531):
        for _ in range(2 if port < 17531 or "haproxy" in arms else 0):
            s = dial(port)
            s.sendall(b"GET /debug/pprof/heap?gc=1 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            drain(s)
    time.sleep(20)  # for what is free to go back
    return {name: sum(int(re.search(r"Pss: *(\d+)", open("/proc/%s/smaps_rollup" % p).read())[1]) << 10 for p in family(a.pids))
            for name, a in arms.items()}

def fill(first, last):
    for name in arms:
        for i in range(first, last):
            subscribe(client(name), b'CONNECT {"verbose":false}\r\nSUB %s 1\r\nPING\r\n' % user(i) if name == "nats" else connect(i))

arms = {}
for name, pids in (a.split("=") for a in sys.argv[5:]):
    how, conns = stream, []
    if name == "nginx":
        how, conns = nginx, [dial(17541) for _ in range(4)]
    elif name == "nats":
        how, conns = nats, [nats_publisher()]
    else:
        conns = [open_stream({"plain": 17501, "tls": 17511, "library": 17521, "haproxy": 17531}[name])]
    arms[name] = Arm(pids.split(","), how, conns)

warm = users // 5  # what the first ones take is not theirs
fill(0, warm)
before = memory()
fill(warm, users)
held = {name: (n - before[name]) / (users - warm) for name, n in memory().items()}

shakes = {name: [] for name in arms}
for name in turns([name for name in arms if name != "plain"], rounds):
    used = cpu(arms[name].pids)
    for _ in range(20):
        shake(name)
    time.sleep(0.2)
    shakes[name].append(400 / (cpu(arms[name].pids) - used))
measure(arms, rounds, window, rate, users)

print("%d connections each; %d messages a second, %d rounds of %g s.\n" % (users, rate, rounds, window))
print("| server | bytes of a further idle connection | full handshakes in a CPU-second | CPU-seconds for 10,000 messages | times plain, in the same round |\n|---|--:|--:|--:|--:|")
for name, a in arms.items():
    print("| %s | %d | %s | %s | %s |" % (name, held[name], "–" if name == "plain" else middle(shakes[name], "%.0f (%.0f–%.0f)"),
        middle(a.cost), times(a.cost, arms["plain"].cost)))
END
