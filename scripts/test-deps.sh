#!/bin/sh
# Installs what the tests need of the machine and says what it does. Quick when
# everything is there. If something cannot be installed, the tests that need it
# skip with a reason; with CI set, this script fails instead.
# With the argument "chart" it adds the API server and Helm 3, for the chart's rollback test.
# With the argument "cluster" it adds what scripts/bench/kubernetes.sh needs.
set -u
cd "$(dirname "$0")/.."

say() { echo "test-deps: $*"; }
incomplete=
lack() {
	say "$@"
	incomplete=yes
}

# need PROGRAM PACKAGE...: remembers the packages unless the program is there.
packages=
need() {
	program=$1
	shift
	command -v "$program" >/dev/null 2>&1 || packages="$packages $*"
}
need chromium chromium
# Before version 153, Firefox hides an early half-close by the node.
firefox=$(firefox-esr --version 2>/dev/null | sed 's/[^0-9]*\([0-9]*\).*/\1/')
[ "${firefox:-0}" -ge 153 ] || packages="$packages firefox-esr"
need haproxy haproxy
need curl curl
need node nodejs
need npm npm
need python3 python3
need javac default-jdk-headless # verifies certificate chains, and runs examples/phone
need clang-14 clang-14 llvm-14 libbpf-dev # to see that the committed eBPF programs are current
python3 -c 'import cryptography' 2>/dev/null || packages="$packages python3-cryptography" # examples/python signs with ES256
# Fleets in network namespaces, and disks that lose power.
need ip iproute2
need nft nftables # lossy links
need strace strace
need gcc gcc libc6-dev # the race detector
need openssl openssl
need groff groff-base
need unshare util-linux
need xz xz-utils
need mkfs.ext4 e2fsprogs
# The package on a real systemd, in a container.
need systemd-nspawn systemd-container
need debootstrap debootstrap
need lintian lintian
# The image on two runtimes.
need podman podman
need runc runc
need runsc runsc
if [ "${1:-}" = cluster ] && [ ! -x /usr/lib/cni/bridge ]; then
	packages="$packages containernetworking-plugins"
fi
if ! ls /usr/share/fonts/truetype/dejavu/DejaVuSans.ttf >/dev/null 2>&1; then
	packages="$packages fonts-dejavu-core"
fi

if [ -n "$packages" ]; then
	if [ "$(id -u)" = 0 ]; then
		root=
	elif command -v sudo >/dev/null 2>&1 && sudo -n true 2>/dev/null; then
		root=sudo
	else
		root=none
	fi
	if ! command -v apt-get >/dev/null 2>&1; then
		lack "missing:$packages; there is no apt-get here, install them yourself. Tests that need them skip."
	elif [ "$root" = none ]; then
		lack "missing:$packages; not root and no sudo. Tests that need them skip. As root: apt-get install$packages"
	else
		say "installing$packages"
		export DEBIAN_FRONTEND=noninteractive
		log=$(mktemp)
		# $packages and $root are lists, hence without quotes.
		if ! { $root apt-get update -q && $root apt-get install -q -y --no-install-recommends $packages; } >"$log" 2>&1; then
			tail -n 5 "$log"
			lack "could not install$packages; tests that need them skip"
		fi
		rm -f "$log"
	fi
fi

# Prometheus and VictoriaMetrics, for metrics, dashboards and alerts. They are
# unpacked rather than installed: their packages would start services.
tools=.tools
if ! command -v prometheus >/dev/null 2>&1 && [ ! -x $tools/usr/bin/prometheus ]; then
	dir=$(mktemp -d)
	chmod 755 "$dir" # apt-get downloads as a user of its own
	if (cd "$dir" && apt-get download -q prometheus victoria-metrics && for deb in *.deb; do dpkg-deb -x "$deb" .; done) >"$dir/log" 2>&1; then
		mkdir -p $tools && cp -r "$dir/usr" $tools/ && say "unpacked Prometheus and VictoriaMetrics into $tools"
	else
		lack "no Prometheus from apt-get; tests that need it skip"
	fi
	rm -rf "$dir"
fi

# nginx with its push module and mosquitto, for "pushctl why --pid". They are
# unpacked for the same reason, with the two libraries that a base system lacks.
if [ ! -x $tools/servers/usr/sbin/mosquitto ]; then
	dir=$(mktemp -d)
	chmod 755 "$dir"
	if (cd "$dir" && apt-get download -q nginx libnginx-mod-nchan mosquitto libdlt2 libwrap0 && for deb in *.deb; do dpkg-deb -x "$deb" .; done) >"$dir/log" 2>&1; then
		mkdir -p $tools/servers && cp -r "$dir/usr" $tools/servers/ && say "unpacked nginx and mosquitto into $tools/servers"
	else
		lack "no nginx and mosquitto from apt-get; tests that need them skip"
	fi
	rm -rf "$dir"
fi

# Caddy, for the test of publishing through proxies. Its package would start a service.
if [ ! -x $tools/caddy/usr/bin/caddy ]; then
	dir=$(mktemp -d)
	chmod 755 "$dir"
	if (cd "$dir" && apt-get download -q caddy && dpkg-deb -x ./*.deb .) >"$dir/log" 2>&1; then
		mkdir -p $tools/caddy && cp -r "$dir/usr" $tools/caddy/ && say "unpacked Caddy into $tools/caddy"
	else
		lack "no Caddy from apt-get; tests that need it skip"
	fi
	rm -rf "$dir"
fi

# The libraries of examples/phone. They are unpacked, because OkHttp's package
# depends on a large TLS provider that the tests do not use.
if [ ! -f $tools/java/usr/share/java/okhttp.jar ]; then
	dir=$(mktemp -d)
	chmod 755 "$dir"
	if (cd "$dir" && apt-get download -q libokhttp-java libokio-java libandroid-json-org-java && for deb in *.deb; do dpkg-deb -x "$deb" .; done) >"$dir/log" 2>&1; then
		mkdir -p $tools/java && cp -r "$dir/usr" $tools/java/ && say "unpacked OkHttp and org.json into $tools/java"
	else
		lack "no OkHttp and org.json from apt-get; tests that need them skip"
	fi
	rm -rf "$dir"
fi

# conda PREFIX PACKAGE...: installs from conda-forge what Debian does not have.
conda() {
	prefix=$PWD/$1
	shift
	if ! command -v micromamba >/dev/null 2>&1; then
		lack "missing: $*; install them, or micromamba. Tests that need them skip."
	elif log=$(micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "$@" 2>&1); then
		say "installed $* into $prefix"
		return
	else
		echo "$log" | tail -n 5
		lack "could not install $*; tests that need them skip"
	fi
	return 1
}
if ! command -v helm >/dev/null 2>&1 && [ ! -x $tools/usr/bin/helm ]; then
	if command -v micromamba >/dev/null 2>&1; then
		conda $tools/helm kubernetes-helm && mkdir -p $tools/usr/bin && ln -sf ../../helm/bin/helm $tools/usr/bin/helm
	else
		say "building Helm from source, which takes a few minutes"
		CGO_ENABLED=0 GOBIN=$PWD/$tools/usr/bin go install -trimpath helm.sh/helm/v4/cmd/helm@v4.3.2 || lack "could not build Helm; tests that need it skip"
	fi
fi
[ -x $tools/traefik/bin/traefik ] || conda $tools/traefik traefik
# For scripts/lint-scripts.sh. The versions are fixed, because newer ones add rules.
[ -x $tools/linters/bin/mypy ] || conda $tools/linters shellcheck=0.11 ruff=0.16 mypy=2.3
if [ "${1:-}" = chart ]; then
	[ -x $tools/apiserver/bin/kube-apiserver ] || conda $tools/apiserver kubernetes-server=1.34 etcd
	[ -x $tools/helm3/bin/helm ] || conda $tools/helm3 kubernetes-helm=3
fi
# containerd is unpacked, because its package would start a service.
if [ "${1:-}" = cluster ] && [ ! -x $tools/cluster/bin/containerd ]; then
	dir=$(mktemp -d)
	chmod 755 "$dir"
	conda $tools/cluster kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 etcd coredns &&
		(cd "$dir" && apt-get download -q containerd && dpkg-deb -x ./*.deb .) >/dev/null &&
		cp "$dir"/usr/bin/* $tools/cluster/bin/ || lack "the programs of a cluster are incomplete"
	rm -rf "$dir"
fi

# Node modules of the browser tests. The lock file's checksum tells whether they
# are current.
for manifest in */e2e/package.json examples/wake/package.json; do
	dir=$(dirname "$manifest")
	stamp=$dir/node_modules/.installed
	lock=$dir/package-lock.json
	[ -f "$lock" ] || lock=$manifest
	want=$(cksum <"$lock")
	[ -f "$stamp" ] && [ "$(cat "$stamp")" = "$want" ] && continue
	if ! command -v npm >/dev/null 2>&1; then
		lack "no npm for $dir; its tests skip"
		continue
	fi
	say "npm ci in $dir"
	# The browser comes from the system, not from npm.
	if (cd "$dir" && PUPPETEER_SKIP_DOWNLOAD=1 npm ci --no-audit --no-fund --loglevel=error); then
		echo "$want" >"$stamp"
	else
		lack "npm ci in $dir did not work; its tests skip"
	fi
done
[ -z "$incomplete" ] || [ -z "${CI:-}" ]
