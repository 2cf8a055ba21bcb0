# Read by package.sh, image.sh and chart.sh: names a release, and builds its
# programs. VERSION is what git describes, or 0.10.0~dev with the commit; set it
# to choose another.
: "${GO:=go}"
if [ -z "${VERSION:-}" ]; then
	VERSION=$(git describe --tags 2>/dev/null | sed 's/^v//; s/^\([0-9.]*\)-\([a-z]\)/\1~\2/; s/-/+/; s/-/./g') || true
	[ -n "$VERSION" ] || VERSION=0.10.0~dev+$(git rev-list --count HEAD).$(git rev-parse --short HEAD)
fi
TAG=$(printf %s "$VERSION" | tr -c 'A-Za-z0-9_.-' -) # of the image
: "${ARCH:=$($GO env GOARCH)}"
case $ARCH in
amd64 | arm64) ;;
*) echo "$0: ARCH is $ARCH; use amd64 or arm64" >&2 && exit 2 ;;
esac
# The time of what is packed, so that the same commit gives the same file.
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct)}"
: "${DIST:=dist}"
mkdir -p "$DIST"
STAGE=$(mktemp -d)
trap 'rm -rf "$STAGE"' EXIT

# build_for ARCH DIR
build_for() {
	CGO_ENABLED=0 GOARCH=$1 $GO build -trimpath -ldflags "-s -w -X github.com/pushfleet/pushfleet/internal/system/build.Version=$VERSION" \
		-o "$2/" ./pushd ./keeper ./pushctl
}

# build_programs fills STAGE/bin. If PROGRAMS names a folder, the programs are kept there, and are linked again
# only after a change.
build_programs() {
	build_for "$ARCH" "${PROGRAMS:-$STAGE/bin}"
	[ -z "${PROGRAMS:-}" ] || install -D -t "$STAGE/bin" "$PROGRAMS/pushd" "$PROGRAMS/keeper" "$PROGRAMS/pushctl"
}

# archive DIR NAME writes DIST/NAME.tar.gz.
archive() {
	tar -czf "$DIST/$2.tar.gz" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner --owner=0 --group=0 -C "$1" $(ls "$1")
}
