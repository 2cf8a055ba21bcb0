#!/bin/sh
# One node on loopback with a little traffic: fast, slow and stalled readers.
# Ends with ctrl-C and leaves nothing behind. "make run" builds first.
set -u
cd "$(dirname "$0")/.."

pids=
state=$(mktemp -d)
stop() {
	trap - INT TERM EXIT
	[ -n "$pids" ] && kill $pids 2>/dev/null
	wait
	rm -rf "$state"
	exit 0
}
trap stop INT TERM EXIT

# What was tried last time is not in the way of this time.
bin/pushd --auth none --node-name demo --inbox 1 --state-dir "$state" &
node=$!
pids=$node

tries=0
until bin/pushctl stats >/dev/null 2>&1; do
	tries=$((tries + 1))
	if ! kill -0 $node 2>/dev/null || [ $tries -gt 50 ]; then
		echo "the node is not responding; is another one running? (ss -ltn | grep 740)" >&2
		exit 1
	fi
	sleep 0.1
done

bin/pushctl bench demo >/dev/null &
pids="$pids $!"

cat <<'HINTS'

A node serves clients on 127.0.0.1:7400 and the server API on 127.0.0.1:7401.
Its embedded keeper (the control plane) listens on 127.0.0.1:7410.
Some of the demo clients are slow. Try these commands in another terminal:

  bin/pushctl stats -w         watch the node's metrics over 1, 10 and 100 s
  bin/pushctl top --by wait    list the slowest connections
  bin/pushctl why u-1          find out why the user u-1 is slow
  bin/pushctl --help           list all commands

Subscribe in one terminal, and publish from another:

  curl -N '127.0.0.1:7400/connect?user=alice'
  curl 127.0.0.1:7401/v1/send -d '{"user":"alice","data":{"hello":1}}'

For a tour of the operator's tools, follow docs/ten-minutes.md.
To connect a web page, follow docs/start.md. Press Ctrl-C to stop the demo.
HINTS
wait $node
