#!/bin/sh
# Checks the last commit as a new user would try it, and prints the time of each step. Run it as root.
#
#   scripts/check-new-machine.sh [user] [ci]      without arguments, both
#
#   user  "make run" and "make test" as the user nobody, in a source archive
#   ci    .ci/run as root, in a full clone
#
# Each part starts with an empty home directory and empty Go caches. Debian packages that are already
# installed stay installed. The ports of "make run" must be free.
set -eu
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || set -- user ci
say() { echo "check-new-machine: $*"; }
fail() {
	say "$@" >&2
	exit 1
}
[ "$(id -u)" = 0 ] || fail "run this script as root"

work=$(mktemp -d)
chmod 755 "$work"
demo=
stop_demo() {
	[ -n "$demo" ] || return 0
	kill -TERM "-$demo" 2>/dev/null || true
	wait "$demo" || true
	demo=
}
trap 'stop_demo; rm -rf --one-file-system "$work"' EXIT
trap 'exit 1' INT TERM
export GOPROXY="$(go env GOPROXY)"
unset GOPATH GOCACHE GOMODCACHE GOFLAGS CGO_ENABLED XDG_CACHE_HOME XDG_CONFIG_HOME XDG_RUNTIME_DIR CI
as_user="setpriv --reuid nobody --regid nogroup --clear-groups env HOME=$work/user USER=nobody PATH=$(go env GOROOT)/bin:/usr/bin:/bin"

# timed LABEL COMMAND...
timed() {
	label=$1
	shift
	began=$(date +%s)
	"$@" || fail "$label failed after $(($(date +%s) - began)) s"
	say "$label passed in $(($(date +%s) - began)) s"
}

# retry COMMAND... repeats a command for up to a minute.
retry() {
	for _ in $(seq 300); do
		"$@" && return
		sleep 0.2
	done
	return 1
}

readme_message() {
	setsid $as_user make -C "$work/user/pushfleet" run >"$work/run.log" 2>&1 &
	demo=$!
	retry grep -q 'A node serves' "$work/run.log" || fail "the node did not start: $(tail "$work/run.log")"
	curl -sN --max-time 120 'http://127.0.0.1:7400/connect?user=alice' >"$work/received" &
	retry grep -q '"type":"hello"' "$work/received" || fail "the client did not connect"
	curl -s http://127.0.0.1:7401/v1/send -d '{"user":"alice","data":{"hello":1}}' | grep '"delivered":1' || fail "the node did not report a delivery"
	retry grep '"data":{"hello":1}' "$work/received" || fail "the client did not receive the message"
	stop_demo
}

for part; do
	case $part in
	user)
		git archive --prefix=user/pushfleet/ HEAD | tar -x -C "$work"
		chown -R nobody:nogroup "$work/user"
		timed "make test with empty caches" $as_user make -C "$work/user/pushfleet" test
		timed "make run" readme_message
		;;
	ci)
		git clone -q . "$work/root/pushfleet"
		timed ".ci/run with empty caches" env HOME="$work/root" "$work/root/pushfleet/.ci/run"
		;;
	*) fail "there is no part $part; see the top of this file" ;;
	esac
done
