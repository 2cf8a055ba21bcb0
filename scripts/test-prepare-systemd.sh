#!/bin/sh
# Downloads and builds everything that the tests in systemd/e2e need. Run it as root, and again after each change.
#
# The containers' root file system and the package of the last release are made once, in the user's cache folder.
# The package and the image of this checkout go to dist/e2e. Set DEB to test an existing package instead.
set -eu
cd "$(dirname "$0")/.."
cache=${XDG_CACHE_HOME:-$HOME/.cache}/pushfleet
out=$PWD/dist/e2e
suite=bookworm
say() { echo "test-prepare-systemd: $*" >&2; }

if [ "$(id -u)" != 0 ] || ! command -v debootstrap >/dev/null || ! command -v dpkg-deb >/dev/null; then
	say "containers need root, debootstrap and dpkg-deb, so their tests will be skipped"
	exit 0
fi
mkdir -p "$cache/packages" "$out"
exec 9>"$cache/systemd.lock"
flock 9
work=$(mktemp -d)
trap 'wait; rm -r "$work"' EXIT

root_file_system() {
	root=$cache/$suite
	packages=systemd,systemd-sysv,dbus,iproute2,procps,libnss-systemd,ca-certificates
	[ "$(cat "$root.packages" 2>/dev/null)" != $packages ] || [ ! -d "$root" ] || return 0
	say "creating $root"
	rm -rf --one-file-system "$root.part" "$root"
	# Without a mirror from apt, debootstrap uses its default.
	mirror=$(apt-get indextargets --format '$(REPO_URI)' "Codename: $suite" | head -n 1)
	debootstrap --variant=minbase --include=$packages \
		$suite "$root.part" ${mirror:+"$mirror"} >"$work/debootstrap" 2>&1 || {
		tail "$work/debootstrap" >&2
		return 1
	}
	mv "$root.part" "$root"
	echo $packages >"$root.packages"
}

# released_package COMMIT VERSION runs the release's own package.sh. A stand-in for go supplies the programs that
# build-release.sh has already built.
released_package() {
	deb=$cache/packages/$2.deb
	[ ! -e "$deb" ] || return 0
	scripts/build-release.sh "$1"
	[ -d "$cache/release-$1" ] || return 0
	say "packaging release $2"
	mkdir "$work/$1"
	git archive "$1" | tar -x -C "$work/$1"
	sed -i 's/compression: gzip/compression: none/' "$work/$1/systemd/nfpm.yaml"
	cat >"$work/go" <<-'GO'
		#!/bin/sh
		case $1 in
		build) cp -ruT "$RELEASE" "$STAGE/bin" ;;
		list) ;; # the modules for the copyright file
		*) exec go "$@" ;;
		esac
	GO
	chmod +x "$work/go"
	RELEASE=$cache/release-$1 GO=$work/go VERSION=$2 DIST=$work/$1/dist SOURCE_DATE_EPOCH=$(git log -1 --format=%ct "$1") \
		"$work/$1/scripts/release/package.sh" >/dev/null
	mv "$work/$1"/dist/*.deb "$deb.part"
	mv "$deb.part" "$deb"
}

# old.deb, new.deb and too-old.deb differ from pushfleet.deb only in the version, and are not compressed, so they install faster.
current_packages() {
	built=${DEB:-$(VERSION=0.10.0 DIST=$work PROGRAMS=$out/bin scripts/release/package.sh)}
	cp "$built" "$out/pushfleet.deb"
	dpkg-deb -R "$built" "$work/tree"
	dpkg-deb --root-owner-group -Znone -b "$work/tree" "$out/old.deb" >/dev/null
	sed -i 's/^Version: .*/Version: 9.9.9/' "$work/tree/DEBIAN/control"
	dpkg-deb --root-owner-group -Znone -b "$work/tree" "$out/new.deb" >/dev/null
	sed -i 's/^Version: .*/Version: 0.8.0/' "$work/tree/DEBIAN/control"
	dpkg-deb --root-owner-group -Znone -b "$work/tree" "$out/too-old.deb" >/dev/null
}

# The second image is linked and packed in a different environment, and must be identical.
current_images() {
	built=$(VERSION=0.10.0 DIST=$work PROGRAMS=$out/bin scripts/release/image.sh)
	mv "$built" "$out/image.tar"
	built=$(umask 077 && TZ=Asia/Tokyo VERSION=0.10.0 DIST=$work PROGRAMS=$out/bin-again scripts/release/image.sh)
	mv "$built" "$out/image-again.tar"
}

root_file_system &
download=$!
rm -f "$out"/*.deb "$out"/*.tar
current_packages
current_images
released_package 45b83531 0.9.0
GOARCH=arm64 CGO_ENABLED=0 go list -deps ./pushd ./keeper ./pushctl >/dev/null # downloads the modules for the type check
wait $download
