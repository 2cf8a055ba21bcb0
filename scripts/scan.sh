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

# A released program has no symbol table, so govulncheck reports the vulnerable packages of every module that the
# program uses. The table of function names, which Go keeps for stack traces, shows which of them are linked.
scan_program() {
	scan -mode binary -format json "$1" >"$work/report"
	for package in $(sed -n 's/^ *"package": "\([^"]*\)".*/\1/p' "$work/report" | sort -u); do
		prefix=${package%"${package##*/}"}$(echo "${package##*/}" | sed 's/\./%2e/g'). # as the linker escapes it
		if grep -aqF "$prefix" "$1"; then
			echo "it contains the vulnerable package $package; govulncheck -mode binary has the details"
			status=1
		fi
	done
}

status=0
for archive; do
	mkdir "$work/files"
	tar -xzf "$archive" -C "$work/files"
	programs=$(find "$work/files" -type f -perm -u+x)
	[ -n "$programs" ] || { echo "scan: $archive contains no program" >&2 && exit 1; }
	for program in $programs; do
		echo "== $archive: ${program##*/}"
		scan_program "$program"
	done
	rm -r "$work/files"
done
exit $status
