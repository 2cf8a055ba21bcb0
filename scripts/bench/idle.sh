#!/bin/sh
# What a node costs that stands alone and has no clients, beside that of another build:
# time until it is ready, memory and processor. The two take turns, in a network of
# their own. Prints a table in Markdown. Needs python3.
#
#   scripts/bench/idle.sh OTHER/pushd [ROUNDS]       5 if left out: about 2 minutes
set -eu
if [ -z "${BENCH_ALONE:-}" ]; then
	BENCH_ALONE=1 exec unshare -rn "$0" "$@"
fi
ip link set lo up
other=$(realpath "${1:?pass the path of the pushd binary to compare with}")
cd "$(dirname "$0")/../.."
name=bench-idle
. scripts/bench/lib.sh

PYTHONPATH=scripts/bench python3 -B - "$dir" "$other" "${2:-5}" <<'END'
import re, subprocess, tempfile
from bench_lib import *

folder, other, rounds = sys.argv[1:]
programs, window = {"this": folder + "/pushd", "the other": other}, 10
seen = {name: [] for name in programs}
for name in turns(programs, int(rounds)):
    state, begin = tempfile.mkdtemp(dir=folder), time.monotonic()
    p = subprocess.Popen([programs[name], "--state-dir", state, "--admin-socket", state + "/admin.sock", "--log-level", "error"])
    while p.poll() is None:
        try:
            asked(dial(7401), b"GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n")
            break
        except OSError: time.sleep(0.001)
    ready = time.monotonic() - begin
    time.sleep(2)
    used = cpu([p.pid])
    time.sleep(window)
    kb = dict(re.findall(r"(\w+):\s+(\d+) kB", open("/proc/%d/status" % p.pid).read()))
    seen[name].append((ready * 1e3, (int(kb["RssAnon"]) + int(kb["RssShmem"])) / 1024, int(kb["RssFile"]) / 1024, (cpu([p.pid]) - used) / window * 100))
    p.terminate()
    p.wait()
print("| | ready after, ms | own memory, MiB | pages of the program, MiB | % of a core |\n|---|--:|--:|--:|--:|")
for name, rows in seen.items():
    print("| %s | %s |" % (name, " | ".join(map(middle, zip(*rows)))))
END
