#!/bin/sh
# Runs every probe in kernels as Debian ships them, each in an emulated machine of
# its own, and prints a table. Fails when a probe does not work that should. About
# a minute for each kernel. Installs what it needs where it may (Debian only).
#
#   scripts/test-kernels.sh [--fetch] [--arm64] [SERIES...]
#
# With --arm64 the machine is an arm64 one. It also runs the tests in scripts/test-kernels-suite.sh,
# which an amd64 machine runs without an emulator, and takes several minutes for each kernel.
#
# A series is a number such as 6.1, "newest", or "stable" for the two series of Debian 12. --fetch only
# downloads. Kernels are kept in the user's cache folder, in pushfleet/kernels; delete it to get newer ones.
set -eu
cd "$(dirname "$0")/.."
fetch_only= arch=amd64
while :; do
	case ${1:-} in
	--fetch) fetch_only=yes ;;
	--arm64) arch=arm64 ;;
	*) break ;;
	esac
	shift
done
store=${XDG_CACHE_HOME:-$HOME/.cache}/pushfleet/kernels

# What differs between the architectures. "processor SERIES ATTEMPT" prints QEMU's model of the CPU.
case $arch in
amd64)
	all_series="6.1 6.12 6.18 newest"
	needs="qemu-system-x86_64:qemu-system-x86"
	emulator=qemu-system-x86_64 console=ttyS0 limit=600 suite_script= modules=
	# Some kernels panic over cmpxchg16b, whose flags QEMU 7.2 gets wrong, and later ones have no socket storage for
	# eBPF without it. On 6.12 that fault can also corrupt memory without a panic, so the known series never use it.
	processor() {
		case $1/$2 in
		6.1/* | 6.12/* | */[23]) echo max,-cx16 ;;
		*) echo max ;;
		esac
	}
	;;
arm64)
	all_series=stable
	needs="qemu-system-aarch64:qemu-system-arm aarch64-linux-gnu-gcc:gcc-aarch64-linux-gnu /usr/aarch64-linux-gnu/lib/libc.so:libc6-dev-arm64-cross"
	# With -icount the machine's clock counts instructions, so a busy host changes no measured time.
	emulator="qemu-system-aarch64 -machine virt -icount shift=2,sleep=off" console=ttyAMA0 limit=3600 suite_script=scripts/test-kernels-suite.sh
	store=$store/arm64
	modules="inet_diag tcp_diag" # with which a keeper identifies local nodes
	processor() { echo neoverse-n1; }
	;;
esac

[ $# -gt 0 ] || set -- $all_series
suites="bookworm bookworm-backports trixie-backports sid"
if [ "$*" = stable ]; then
	suites="bookworm bookworm-backports"
	set -- 6.1 6.12
fi
say() { echo "test-kernels: $*" >&2; }

missing=
for need in $needs cpio:cpio; do
	command -v "${need%:*}" >/dev/null || [ -f "${need%:*}" ] || missing="$missing ${need#*:}"
done
if [ -n "$missing" ]; then
	say "installing$missing"
	DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends $missing >/dev/null ||
		{ say "as root: apt-get install$missing"; exit 1; }
fi

# Kernels of later releases and other architectures are known to lists of our own:
# the machine's stay as they are.
mkdir -p "$store/lists" "$store/cache"
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' | grep -v security | head -n 1)
[ -n "$mirror" ] || { say "this machine has no mirror of Debian in its apt sources"; exit 1; }
for suite in $suites; do
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main"
done >"$store/sources.list"
options="-o Dir::Etc::sourcelist=$store/sources.list -o Dir::Etc::sourceparts=- -o Dir::State::lists=$store/lists -o Dir::Cache=$store/cache -o APT::Sandbox::User=root"
options="$options -o APT::Architecture=$arch -o APT::Architectures=$arch"

# package SERIES: the newest kernel of it.
package() {
	case $1 in
	newest) series='[0-9.]*' ;;
	*) series=$(echo "$1" | sed 's/\./\\./g')'[.]' ;;
	esac
	apt-cache $options search --names-only "^linux-image-$series[0-9+~a-z.-]*-cloud-$arch(-unsigned)?\$" | cut -d' ' -f1 | sort -V | tail -n 1
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# extract PACKAGE PATTERN NAME downloads a package, and keeps its matching file as NAME.
extract() {
	(cd "$work" && apt-get $options download -qq "$1" >/dev/null && dpkg-deb --fsys-tarfile "$1"_*.deb | tar -xO --wildcards "$2") >"$work/$3"
	mv "$work/$3" "$store/$3"
}

for series; do
	[ ! -e "$store/vmlinuz-$series" ] || continue
	say "downloading kernel $series"
	apt-get $options -qq update
	[ -e "$store/busybox" ] || extract busybox-static '*/bin/busybox' busybox
	name=$(package "$series")
	[ -n "$name" ] || { say "Debian offers no kernel $series"; exit 1; }
	# From 7.3 on the kernel itself is in a package of its own.
	binary=$(echo "$name" | sed 's/-image-/-binary-/')
	apt-cache $options show "$binary" >/dev/null 2>&1 || binary=$name
	for module in $modules; do
		extract "$name" "*/$module.ko*" "$module-$series.ko"
	done
	extract "$binary" '*/vmlinuz*' "vmlinuz-$series"
done
[ -z "$fetch_only" ] || exit 0

export CGO_ENABLED=0 GOARCH=$arch
root=$work/root
mkdir -p "$root/bin" "$root/proc" "$root/sys" "$root/dev" "$root/tmp" "$root/run"
go build -trimpath -ldflags='-s -w' -o "$root/bin/" ./pushd ./pushctl ./pushctl/probe/testdata/target
install -m 755 "$store/busybox" "$root/bin/"
ln -s busybox "$root/bin/sh"
for series; do
	for module in $modules; do
		cp "$store/$module-$series.ko" "$root/"
	done
done
[ -z "$suite_script" ] || "$suite_script" "$root"

# What happens inside: a line for each probe, with the first line of its error.
# The kernel passes serial and series from its command line.
cat >"$root/init" <<'I'
#!/bin/sh
/bin/busybox --install -s /bin
mount -t proc p /proc; mount -t sysfs s /sys; mount -t devtmpfs d /dev; mount -t tracefs t /sys/kernel/tracing
mount -t securityfs s /sys/kernel/security; mount -t tmpfs t /tmp; mount -t tmpfs t /run
ifconfig lo 127.0.0.1 up
exec >/dev/$serial 2>&1
stty -F /dev/$serial -opost
for module in /*-$series.ko; do [ ! -e $module ] || insmod $module; done

# busy MODE: the target at work, over and over.
busy() {
	mkfifo /tmp/$1
	target $1 </tmp/$1 >/dev/null &
	pid=$!
	(while sleep 0.1; do echo go; done) >/tmp/$1 &
}
# try NAME WANT PROBE...: it works if its report says what is wanted.
try() {
	name=$1 want=$2; shift 2
	pushctl probe "$@" --pid $pid --max-cpu 0 -o json >/tmp/out 2>/tmp/err
	code=$?
	if [ $code != 0 ]; then echo "probe|$name|FAILS|$(head -n 1 /tmp/err)"
	elif ! tr -d ' \n' </tmp/out | grep -q "$want"; then echo "probe|$name|SEES NOTHING|wanted $want"
	else echo "probe|$name|works|"; fi
}
echo "kernel|$(uname -r)"
busy gc
try gc '"cycles_count":[1-9]' gc --duration 3s --assist
kill $pid
busy hold
try 'lock --go' '"go_waits":{"count":[1-9]' lock --go --holders --duration 3s
try 'lock --kernel' '"kernel_waits"' lock --kernel --duration 1s
kill $pid
busy burn
try cpu '"samples":[1-9]' cpu --duration 3s
try sched '"all":{"count":[1-9]' sched --duration 1s
kill $pid
pushd --auth none --unshare-files --state-dir /tmp/state >/tmp/log 2>&1 &
pid=$!
n=0
until pushctl stats >/dev/null 2>&1 || [ $((n = n + 1)) -gt 60 ]; do sleep 0.5; done
# A node on a slow machine refuses some of these logins as busy. Like a browser, the client then connects again.
for i in $(seq 40); do
	while [ -e /proc/$pid ]; do
		wget -q -O /dev/null --header 'Accept: text/event-stream' "http://127.0.0.1:7400/connect?user=u$i" 2>/dev/null
		sleep 3
	done &
done
connected() { pushctl stats -o json | tr -d ' \n' | grep -q '"sse":40[,}]'; }
until connected || [ $((n = n + 1)) -gt 120 ]; do sleep 0.5; done
if connected; then try net '"open":40,' net --duration 1s
else echo "probe|net|NOT TRIED|the node has not accepted its 40 clients"; pushctl stats; cat /tmp/log; fi
pushctl probe check >/tmp/out 2>&1 && echo "probe|check|works|" || echo "probe|check|FAILS|$(grep missing /tmp/out | head -n 1)"
kill $pid
[ ! -e /suite ] || sh /suite
echo "end|"
poweroff -f
I
chmod 755 "$root/init" "$root"
(cd "$root" && find . | cpio -o -H newc --quiet) >"$work/initrd"

failed=0
for series; do
	for attempt in 1 2 3; do
		# One thread for all processors: with more, QEMU loses breakpoints and hangs.
		timeout "${LIMIT:-$limit}" $emulator -accel tcg,thread=single -cpu "$(processor "$series" $attempt)" -smp 2 -m 2048 -nic none -nodefaults -display none \
			-no-reboot -serial stdio -kernel "$store/vmlinuz-$series" -initrd "$work/initrd" \
			-append "console=$console serial=$console series=$series quiet panic=-1 no_timer_check rcupdate.rcu_cpu_stall_suppress=1" </dev/null >"$work/out" || true
		grep -aq '^kernel|' "$work/out" && ! grep -aq 'Kernel panic' "$work/out" && break
	done
	awk -F'|' '
		{ sub(/\r$/, "") }
		/^kernel/ { kernel = $2 }
		/^probe/ { printf "%-26s %-14s %-12s %s\n", kernel, $2, $3, $4; n++; bad += $3 != "works" }
		/^end\|/ { ended = 1 }
		END { if (n < 7 || !ended) { print kernel, "ended early, after", n + 0, "results"; bad++ } exit bad > 0 }' "$work/out" ||
		{ failed=1; grep -av '^kernel|\|^probe|' "$work/out" | tail -n 100 >&2; }
done
exit $failed
