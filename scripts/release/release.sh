#!/bin/sh
# Builds the packages, archives, images and checksums of a release in DIST (dist/release).
# ARCHES and LAPTOPS select the architectures and the other systems for pushctl.
set -eu
cd "$(dirname "$0")/../.."
: "${DIST:=dist/release}"
. scripts/release/lib.sh
export VERSION DIST
for arch in ${ARCHES:-amd64 arm64}; do
	ARCH=$arch scripts/release/package.sh --all
	ARCH=$arch scripts/release/image.sh
	for os in ${LAPTOPS-darwin windows}; do
		dir=$STAGE/$os-$arch
		CGO_ENABLED=0 GOOS=$os GOARCH=$arch $GO build -trimpath \
			-ldflags "-s -w -X github.com/pushfleet/pushfleet/internal/system/build.Version=$VERSION" -o "$dir/" ./pushctl
		cp LICENSE "$dir"
		GO=$GO scripts/release/copyright.sh >"$dir/copyright"
		archive "$dir" "pushctl_${VERSION}_${os}_$arch"
	done
done
cd "$DIST"
sha256sum push*_"$VERSION"_* >SHA256SUMS
