#!/bin/sh
# Fails if govulncheck knows a vulnerability in the source, or in a program in the given release archives.
#
#   scripts/scan.sh [ARCHIVE.tar.gz...]
#
# VULNDB is the URL of another copy of Go's vulnerability database.
set -eu
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
GOBIN=$work go install golang.org/x/vuln/cmd/govulncheck@v1.10.0
scan() { "$work/govulncheck" ${VULNDB:+-db "$VULNDB"} "$@"; }

if [ $# = 0 ]; then
	scan -C "$(dirname "$0")/.." ./...
	exit
fi
status=0
for archive; do
	mkdir "$work/files"
	tar -xzf "$archive" -C "$work/files"
	programs=$(find "$work/files" -type f -perm -u+x)
	[ -n "$programs" ] || { echo "scan: $archive contains no program" >&2 && exit 1; }
	for program in $programs; do
		echo "== $archive: ${program##*/}"
		scan -mode binary "$program" || status=1
	done
	rm -r "$work/files"
done
exit $status
