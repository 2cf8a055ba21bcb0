# Read by package.sh and image.sh: builds the programs of a release into
# STAGE/bin. VERSION is what git describes, or 0.3.0~dev with the commit; set it
# to choose another.
: "${GO:=go}"
if [ -z "${VERSION:-}" ]; then
	VERSION=$(git describe --tags 2>/dev/null | sed 's/^v//; s/-/+/; s/-/./g') || true
	[ -n "$VERSION" ] || VERSION=0.3.0~dev+$(git rev-list --count HEAD).$(git rev-parse --short HEAD)
fi
ARCH=$($GO env GOARCH)
# The time of what is packed, so that the same commit gives the same file.
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct)}"
: "${DIST:=dist}"
mkdir -p "$DIST"
STAGE=$(mktemp -d)
trap 'rm -rf "$STAGE"' EXIT

CGO_ENABLED=0 $GO build -trimpath -ldflags "-s -w -X github.com/pushfleet/pushfleet/internal/build.Version=$VERSION" \
	-o "$STAGE/bin/" ./pushd ./keeper ./pushctl
