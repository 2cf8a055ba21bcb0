#!/usr/bin/env python3
"""Measures pushd beside mosquitto, nginx, nats-server, Bun and a bare server, in a network
namespace of its own. Prints a table in Markdown, and exits with 1 if a message is lost or repeated.

Each round measures the servers one after the other, in a different order. CPU time covers all of a server's threads
and processes. nginx has one worker and checks no API token, and mosquitto uses QoS 0. Latencies include the delays of
this load generator, which the bare server ("floor") shows. In a fleet, a message crosses 1.33 links on average.
A server that is not installed is skipped. The script needs OpenSSL.

  make bench-peers
  make bench-peers PEERS='--rows post,tls --rounds 7 --other /tmp/old/pushd'
"""
import argparse, json, os, sys, tempfile
from pathlib import Path

sys.dont_write_bytecode = True
root = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(root / "scripts/bench/peers"))
import report, rows, servers
from bench_lib import turns
from prepare import credentials, isolate, write


def parse():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    names = lambda text: text.split(",")
    p.add_argument("--rows", type=names, default=list(rows.ROWS), help="some of " + ",".join(rows.ROWS))
    p.add_argument("--servers", type=names, help="some of pushd,other,floor,mosquitto,nginx,nats-server,nats-tls,bun")
    p.add_argument("--rounds", type=int, default=3, help="turns of each server in each row (3)")
    p.add_argument("--conns", type=int, default=10000, help="clients of each server, at most 18000 (10000)")
    p.add_argument("--window", type=float, default=1, help="seconds of a turn at 1,000 messages/s; scales the other rows too (1)")
    p.add_argument("--other", type=os.path.abspath, metavar="PUSHD", help="a further build of pushd")
    p.add_argument("--bin", type=os.path.abspath, default=root / "bin", help="the folder with pushd, pushctl and bench.test (bin)")
    p.add_argument("--results", type=Path, default=root / "dist/peers.json", help="where the figures go (dist/peers.json)")
    p.add_argument("--chart", type=Path, default=root / "dist/peers.svg", help="where the chart goes (dist/peers.svg)")
    p.add_argument("--redraw", action="store_true", help="measure nothing; make the table and the chart from --results")
    options = p.parse_args()
    if set(options.rows) - set(rows.ROWS): p.error("--rows takes " + ",".join(rows.ROWS))
    if set(options.servers or ()) - {"pushd", "other", "floor", "mosquitto", "nginx", "nats-server", "nats-tls", "bun"}: p.error("--servers has an unknown name")
    if options.rounds < 1 or not 1 <= options.conns <= 18000 or options.window < 0.01: p.error("--rounds, --conns or --window is out of range")
    if options.other and not os.access(options.other, os.X_OK): p.error("--other is not a program")
    return options


def play(scene, names, arms, options, figures):
    """Measures the rows of one scene. A server that fails has no figures in the row."""
    crowds = {}
    failed = lambda what, e: print("bench-peers: %s: %s" % (what, e), file=sys.stderr)
    try:
        for server in arms:
            if set(names) & set(server.rows):
                try:
                    server.start(scene)
                    crowds[server.name] = rows.gather(server, options)
                except OSError as e:
                    failed(server.name, e)
        for row in names:
            print("bench-peers:", row, file=sys.stderr)
            figures[row] = {s.name: [] for s in arms if row in s.rows}
            running = {s.name: s for s in arms if row in s.rows and s.name in crowds}
            for name in turns(list(running), options.rounds) if running else ():
                try:
                    if name in running: figures[row][name].append(rows.ROWS[row].measure(running[name], crowds[name], options))
                except OSError as e:
                    failed(row + ", " + name, e)
                    figures[row][name] = []
                    del running[name]
    finally:
        for crowd in filter(None, crowds.values()): crowd.stop()
        for server in arms: server.stop()


def measure(options):
    isolate()
    with tempfile.TemporaryDirectory() as work:
        options.token = credentials(work, options)
        arms = [servers.Pushd("pushd", f"{options.bin}/pushd", work)]
        if options.other: arms.append(servers.Pushd("other", options.other, work))
        arms += servers.peers(work) + [servers.Floor("floor", f"{options.bin}/bench.test", work)]
        arms = [s for s in arms if not options.servers or s.name in options.servers]
        present = [s for s in arms if s.program and os.path.exists(s.program)]
        figures = {}
        for scene in dict.fromkeys(rows.ROWS[row].scene for row in options.rows):
            play(scene, [row for row in options.rows if rows.ROWS[row].scene == scene], present, options, figures)
    return {"conns": options.conns, "rounds": options.rounds, "missing": [s.name for s in arms if s not in present], "rows": figures}


options = parse()
if not options.redraw: write(options.results, json.dumps(measure(options)) + "\n")
results = json.loads(options.results.read_text())
report.table(results)
write(options.chart, report.chart(results))
sys.exit(any(not values for arms in results["rows"].values() for values in arms.values()))
