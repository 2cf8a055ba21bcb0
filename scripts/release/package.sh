#!/bin/sh
# Builds DIST/pushfleet_VERSION_ARCH.deb and prints its path. DIST is dist;
# VERSION is what git describes, or 0.10.0~dev with the commit; set them to choose
# others. ARCH is amd64 or arm64; the default is this machine's.
# With --all, it also builds an .rpm and a .tar.gz.
set -eu
cd "$(dirname "$0")/../.."
. scripts/release/lib.sh
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.45.2 # later ones do not build
: "${MAINTAINER:=pushfleet maintainers <pushfleet@packages.invalid>}"
: "${HOMEPAGE:=https://pushfleet.invalid/}"
export VERSION ARCH MAINTAINER HOMEPAGE STAGE SOURCE_DATE_EPOCH

build_programs
# The manual pages and samples come from programs that can run here.
native=$STAGE/bin
if [ "$ARCH" != "$($GO env GOHOSTARCH)" ]; then
	native=$STAGE/native
	build_for "$($GO env GOHOSTARCH)" "$native"
fi

# As the programs see their places under the units.
as() {
	env -i RUNTIME_DIRECTORY="/run/$1" STATE_DIRECTORY="/var/lib/$1" "$native/$@"
}
zip() { gzip -9n >"$STAGE/$1.gz"; }
for p in pushd keeper; do
	as $p sample-config >"$STAGE/$p.toml"
	as $p sample-config env >"$STAGE/$p.env"
	as $p man | zip $p.8
done
as pushctl man | zip pushctl.1
for shell in bash zsh fish; do
	as pushctl completion $shell >"$STAGE/completion.$shell"
done
zip NEWS.md <CHANGELOG.md
cat docs/protocol.md docs/protocol/*.md | zip protocol.md
{
	printf 'pushfleet (%s) stable; urgency=medium\n\n  * See NEWS.md.gz in this directory for the changes.\n\n -- %s  %s\n' \
		"$VERSION" "$MAINTAINER" "$(LC_ALL=C date -Rud "@$SOURCE_DATE_EPOCH")"
} | zip changelog
GOARCH=$ARCH GO=$GO scripts/release/copyright.sh >"$STAGE/copyright"

# The manual keeps the layout of the source tree, so that its links to other pages work.
# The alerts and dashboards are not below /usr/share/doc, which small systems leave out.
mkdir "$STAGE/manual" "$STAGE/share"
find README.md SECURITY.md docs dashboards/README.md -name e2e -prune -o -type f -print | xargs cp --parents -t "$STAGE/manual"
install -D -t "$STAGE/share/dashboards" dashboards/*.json
install -D -t "$STAGE/share/provisioning" dashboards/provisioning/*.yml
install -D -t "$STAGE/share/alerts" dashboards/alerts/pushfleet.yml
chmod -R a-x,u=rwX,go=rX "$STAGE/manual" "$STAGE/share"
find "$STAGE/manual" "$STAGE/share" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +

deb=$DIST/pushfleet_${VERSION}_$ARCH.deb
CGO_ENABLED=0 GOARCH= $GO run "$nfpm" package --config systemd/nfpm.yaml --packager deb --target "$deb" >&2
echo "$deb"
[ "${1:-}" = --all ] || exit 0

CGO_ENABLED=0 GOARCH= $GO run "$nfpm" package --config systemd/nfpm.yaml --packager rpm --target "${deb%.deb}.rpm" >&2
ln -s pushd "$STAGE/bin/pushfleetd"
cp LICENSE "$STAGE/copyright" "$STAGE/bin"
archive "$STAGE/bin" "pushfleet_${VERSION}_linux_$ARCH"
