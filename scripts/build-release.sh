#!/bin/sh
# Builds pushd, pushctl and keeper of earlier commits into the user's cache folder, where
# internal/testsupport/testrelease finds them. Without arguments, it builds the last release.
#
#   scripts/build-release.sh [--all | COMMIT...]
set -eu
cd "$(dirname "$0")/.."
top=$PWD
cache=${XDG_CACHE_HOME:-$HOME/.cache}/pushfleet
releases=$(sed -n 's/.* = "\([0-9a-f]*\)".*/\1/p' internal/testsupport/testrelease/testrelease.go)
# shellcheck disable=SC2086 # The list is split on purpose.
case ${1:-} in
"") set -- "$(echo "$releases" | tail -n 1)" ;;
--all) set -- $releases ;;
esac
say() { echo "build-release: $*" >&2; }
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

# Releases up to 0.3.0 require raft-wal 0.4.2, which not every module proxy offers. In that case they are
# built with the current version of the library, and with the current code for truncating the Raft log.
wal=github.com/hashicorp/raft-wal
use_current_wal() {
	version=$(go -C "$top" list -m -f '{{.Version}}' $wal)
	say "WARNING: $commit is built with raft-wal $version, because the version that it requires cannot be downloaded"
	go mod edit -require "$wal@$version"
	cat "$top/go.sum" >>go.sum
	cp "$top/keeper/store/log_tail.go" keeper/store/
	if [ -e keeper/store/mend.go ]; then
		cp "$top/internal/testsupport/testrelease/testdata/truncate.go.txt" keeper/store/truncate.go
		sed -i 's/m.log.DeleteRange(from, to)/m.deleteRange(from, to)/; s/m.log.DeleteRange(known+1, m.last)/m.truncateAfter(known)/' keeper/store/mend.go
	else
		cp "$top/keeper/store/log.go" keeper/store/
	fi
}

for commit; do
	out=$cache/release-$commit
	[ -d "$out" ] && continue
	if ! git cat-file -e "$commit" 2>/dev/null; then
		say "this checkout lacks the commit $commit, so the tests that need it will be skipped; use a full clone"
		continue
	fi
	say "building $commit"
	mkdir -p "$work/$commit" "$cache"
	git archive "$commit" | tar -x -C "$work/$commit"
	(
		cd "$work/$commit"
		go mod download $wal || use_current_wal
		CGO_ENABLED=0 go build -mod=mod -trimpath -o "$out.part/" ./pushd ./pushctl ./keeper
	)
	mv "$out.part" "$out"
done
