#!/usr/bin/env python3
"""Offers three nodes more load than they can carry, in a network namespace of its own. Each node has a
control group with a CPU quota and a memory limit, so this needs root. Prints a table in Markdown.

  make bench-overload
  make bench-overload OVERLOAD='--workloads tls --other /tmp/old/pushd'
"""
import argparse, json, os, sys, tempfile
from pathlib import Path

sys.dont_write_bytecode = True
root = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(root / "scripts/bench/peers"))
import overload, overload_report as report
from confine import preferred
from prepare import credentials, isolate, write


def parse():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    names = lambda text: text.split(",")
    p.add_argument("--workloads", type=names, default=list(report.TITLES), help="some of " + ",".join(report.TITLES))
    p.add_argument("--servers", type=names, default=list(report.COLOURS), help="some of " + ",".join(report.COLOURS))
    p.add_argument("--times", type=lambda text: [float(t) for t in names(text)], default=[0.5, 2, 10], help="multiples of the peak rate (0.5,2,10)")
    p.add_argument("--window", type=float, default=10, help="seconds for which each rate is measured (10)")
    p.add_argument("--cores", type=float, default=0.1, help="CPU quota of each node, at least 0.02 (0.1)")
    p.add_argument("--memory", type=int, default=512, help="memory limit of each node in MiB (512)")
    p.add_argument("--pool", type=int, default=2000, help="connections of publishers to each node (2000)")
    p.add_argument("--other", type=os.path.abspath, metavar="PUSHD", help="a further build of pushd")
    p.add_argument("--bin", type=os.path.abspath, default=root / "bin", help="the folder with pushd, pushctl and peers/nats-server (bin)")
    p.add_argument("--results", type=Path, default=root / "dist/overload.json", help="where the figures go (dist/overload.json)")
    p.add_argument("--chart", type=Path, default=root / "dist/overload.svg", help="where the chart goes (dist/overload.svg)")
    p.add_argument("--redraw", action="store_true", help="measure nothing; make the table and the chart from --results")
    options = p.parse_args()
    if set(options.workloads) - set(report.TITLES) or set(options.servers) - set(report.COLOURS): p.error("--workloads or --servers has an unknown name")
    if min(*options.times, options.window, options.memory, options.pool) <= 0 or options.cores < 0.02: p.error("a number is out of range")
    if os.geteuid() and not options.redraw: p.error("creating control groups needs root")
    return options


def measure(options):
    """Writes the results, and returns whether every server lasted to the end."""
    isolate()
    results, complete = {}, True
    with tempfile.TemporaryDirectory() as work, preferred():
        credentials(work, options)
        for workload in options.workloads:
            arms = [(overload.Pushd, "pushd", f"{options.bin}/pushd"), (overload.Pushd, "other", options.other)]
            if workload == "publish": arms.append((overload.Nats, "nats-server", f"{options.bin}/peers/nats-server"))
            for kind, name, program in arms:
                if not program or name not in options.servers: continue
                rows = results.setdefault(workload, {})[name] = []
                try:
                    for row in overload.measure(kind(name, program, work, workload, options), options):
                        rows.append(row)
                        print(report.line(workload, name, row), file=sys.stderr)
                except OSError as e:
                    print("bench-overload: %s, %s: %s" % (workload, name, e), file=sys.stderr)
                    complete = False
    write(options.results, json.dumps(results) + "\n")
    return complete


options = parse()
complete = options.redraw or measure(options)
results = json.loads(options.results.read_text())
report.table(results)
write(options.chart, report.chart(results))
sys.exit(not complete)
