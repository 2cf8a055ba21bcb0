#!/usr/bin/env python3
"""Times each feature through the interfaces that users call, on three nodes, at a usual size and at ten times that.
Names and message sizes are generated. A delivery counts when a client has received it. The table is in Markdown, and
begins with the row that is furthest from its goal. The nodes run in a network namespace of their own.

The JavaScript rows need "make js". With centrifugo and redis-server on the PATH, Centrifugo runs the rows that it has.

  make build && scripts/bench/features.py                all rows
  scripts/bench/features.py --only 'batch|library'       the rows that match
  scripts/bench/features.py --bin /tmp/old --seed 2      other programs, and other names
"""
import argparse
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.dont_write_bytecode = True
root = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(root / "scripts/bench/features"))
from clusters import Centrifugo, Cost, Pushfleet
from tasks import ROWS, Row

GROWTH_GOAL, PEER_GOAL, LIBRARY_GOAL = 1.5, 0.5, 1.25


def measure(options: argparse.Namespace, row: Row, kind: type[Pushfleet | Centrifugo], size: int) -> tuple[Cost, Cost]:
    """Returns the cost at a size, and at ten times that."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        cluster = kind(Path(folder), stack, options.seed)
        cluster.start(options.bin, row.flags)
        row.task(cluster, size)
        usual = cluster.cost
        cluster.reset()
        row.task(cluster, 10 * size)
        return usual, cluster.cost


def describe(size: int, cost: Cost) -> str:
    return f"{size:,}: {cost.cpu * 1e6:,.0f} µs, {cost.rate:,.0f}/s, +{cost.memory / 1e6:.0f} MB"


def compare(options: argparse.Namespace) -> list[tuple[float, str]]:
    """Returns the lines of the table, each with its largest ratio to a goal."""
    has_peer = shutil.which("centrifugo") and shutil.which("redis-server")
    table, costs = [], {}
    for row in ROWS:
        if not re.search(options.only, row.name):
            continue
        size = max(1, int(options.scale * row.size))
        usual, large = measure(options, row, Pushfleet, size)
        costs[row.name] = large.cpu
        ratios = [(large.cpu / usual.cpu, GROWTH_GOAL, "")]
        if row.peer and has_peer:
            _, peer = measure(options, row, Centrifugo, size)
            ratios.append((large.cpu / peer.cpu, PEER_GOAL, " of Centrifugo"))
        if row.like in costs:
            ratios.append((large.cpu / costs[row.like], LIBRARY_GOAL, " of a batch"))
        growth, *others = (f"{ratio:.2f}{what}" for ratio, _, what in ratios)
        line = f"| {row.name} | {describe(size, usual)} | {describe(10 * size, large)} | {growth} | {', '.join(others)} |"
        print(line, file=sys.stderr)
        table.append((max(ratio / goal for ratio, goal, _ in ratios), line))
    return table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default=root / "bin", help="the folder of the programs")
    parser.add_argument("--only", default="", help="a regular expression for the names of the rows")
    parser.add_argument("--scale", type=float, default=1, help="a factor for all sizes")
    parser.add_argument("--seed", type=int, default=1, help="for the generated names and sizes")
    options = parser.parse_args()
    if "BENCH_ALONE" not in os.environ:
        subprocess.run(["go", "build", "-trimpath", "-o", "bin/bench-publisher", "./scripts/bench/features/publisher"], cwd=root, check=True)
        os.execvpe("unshare", ["unshare", "-rn", sys.executable, *sys.argv], {**os.environ, "BENCH_ALONE": "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the nodes are stopped
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    table = compare(options)
    print("| Feature | Usual size: CPU time, rate, memory | Ten times that | Growth | Relative CPU time |\n|---|--:|--:|--:|--:|")
    print("\n".join(line for _, line in sorted(table, reverse=True)))


if __name__ == "__main__":
    main()
