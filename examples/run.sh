#!/bin/sh
# An example and a node for it on loopback, until ctrl-C. "make chat" and "make orders" build first.
set -eu
cd "$(dirname "$0")/.."

dir=$(mktemp -d)
node=
stop() {
	trap - INT TERM EXIT
	[ -n "$node" ] && kill "$node" 2>/dev/null
	wait
	rm -rf "$dir"
}
trap stop INT TERM EXIT

head -c 32 /dev/urandom | base64 > "$dir/secret"
bin/pushd --log-level warn --auth jwt --auth-jwt-hs256-secret-file "$dir/secret" --inbox 1 --presence-groups 'room:*' --knob 'groups.history=room:*' --keeper off --state-dir "$dir" --admin-socket "$dir/admin.sock" \
	--cors-allow-origins 'http://127.0.0.1:8000,http://127.0.0.1:8001' &
node=$!
case $1 in
chat) go run ./examples/chat -secret-file "$dir/secret" ;;
orders) SECRET_FILE="$dir/secret" node examples/orders/server.mjs ;;
*) echo "there are examples/run.sh chat and examples/run.sh orders" >&2 ;;
esac
