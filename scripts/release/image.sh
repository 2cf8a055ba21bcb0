#!/bin/sh
# Builds DIST/pushfleet_VERSION_ARCH.oci.tar, a container image of the three
# programs and nothing to start from, and prints its path. It is an OCI layout,
# which podman, skopeo and containerd load. DIST, VERSION and ARCH are as for
# package.sh. The CA certificates are this machine's, or those in the file CA.
set -eu
cd "$(dirname "$0")/../.."
. scripts/release/lib.sh
: "${CA:=/etc/ssl/certs/ca-certificates.crt}"
build_programs
created=$(date -ud "@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)
user=65532
state=/var/lib/pushfleet

# pack FOLDER OWNER MODE: a tar in which only names and contents count.
pack() {
	tar -c --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner --owner="$2" --group="$2" --mode="$3" -C "$1" .
}

root=$STAGE/root
mkdir -p "$root/etc/ssl/certs" "$root/usr/share/doc/pushfleet" "$root/usr/share/common-licenses" "$root/var/lib"
mv "$STAGE/bin" "$root/usr/bin"
ln -s pushd "$root/usr/bin/pushfleetd"
cp "$CA" "$root/etc/ssl/certs/ca-certificates.crt"
cp LICENSE "$root/usr/share/common-licenses/Apache-2.0"
GOARCH=$ARCH GO=$GO scripts/release/copyright.sh >"$root/usr/share/doc/pushfleet/copyright"
printf 'root:x:0:0::/:/sbin/nologin\npushfleet:x:%s:%s::%s:/sbin/nologin\n' $user $user $state >"$root/etc/passwd"
printf 'root:x:0:\npushfleet:x:%s:\n' $user >"$root/etc/group"

image=$STAGE/image
blobs=$image/blobs/sha256
mkdir -p "$blobs"
sha() { sha256sum "$1" | cut -d' ' -f1; }
# blob TYPE FILE: moves it to where its digest says, and prints its descriptor.
blob() {
	digest=$(sha "$2")
	printf '"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%s' "$1" "$digest" "$(wc -c <"$2")"
	mv "$2" "$blobs/$digest"
}

pack "$root" 0 u=rwX,go=rX >"$STAGE/layer"
mkdir "$root$state" # belongs to who runs the programs
tar -r --format=ustar --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner --owner=$user --group=$user --mode=750 -f "$STAGE/layer" -C "$root" ".$state"
diff=$(sha "$STAGE/layer")
gzip -n "$STAGE/layer"
layer=$(blob layer.v1.tar+gzip "$STAGE/layer.gz")

# Sockets are in the volume too, so that the root can be read-only.
cat >"$STAGE/config" <<JSON
{"created":"$created","architecture":"$ARCH","os":"linux",
"config":{"User":"$user:$user","Cmd":["pushd"],"WorkingDir":"$state","StopSignal":"SIGTERM",
"Env":["PATH=/usr/bin","STATE_DIRECTORY=$state","XDG_RUNTIME_DIR=$state/run","PUSHD_LISTEN=:7400","PUSHD_HEALTH=:7404"],
"ExposedPorts":{"7400/tcp":{},"7404/tcp":{}},"Volumes":{"$state":{}},
"Labels":{"org.opencontainers.image.title":"pushfleet","org.opencontainers.image.version":"$VERSION",
"org.opencontainers.image.revision":"$(git rev-parse HEAD)","org.opencontainers.image.licenses":"Apache-2.0"}},
"rootfs":{"type":"layers","diff_ids":["sha256:$diff"]},"history":[{"created":"$created","created_by":"scripts/release/image.sh"}]}
JSON
config=$(blob config.v1+json "$STAGE/config")
printf '{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":{%s},"layers":[{%s}]}' \
	"$config" "$layer" >"$STAGE/manifest"
manifest=$(blob manifest.v1+json "$STAGE/manifest")
printf '{"imageLayoutVersion":"1.0.0"}' >"$image/oci-layout"
printf '{"schemaVersion":2,"manifests":[{%s,"platform":{"architecture":"%s","os":"linux"},"annotations":{%s}}]}' "$manifest" "$ARCH" \
	"\"org.opencontainers.image.ref.name\":\"$TAG\",\"io.containerd.image.name\":\"localhost/pushfleet:$TAG\"" >"$image/index.json"

file=$DIST/pushfleet_${VERSION}_$ARCH.oci.tar
pack "$image" 0 u=rwX,go=rX >"$file"
echo "$file"
