#!/usr/bin/env python3
"""Times features on three nodes, at a usual size and at ten times that, with generated names. It prints a table in
Markdown, which begins with the feature whose cost per item grows most. The nodes run in a network namespace of their own.

  make build && scripts/bench/features.py                all rows
  scripts/bench/features.py --only 'batch|library'       the rows that match
  scripts/bench/features.py --bin /tmp/old --seed 2      other programs, and other names
"""
import argparse
import http.client
import json
import os
import random
import re
import resource
import selectors
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

NODES, KEEPER, PATIENCE = 3, "127.0.0.1:17490", 120
LIBRARY_BATCH = 500  # messages in a request of the publisher libraries
DATA = "x" * 200


def until(what: str, holds: Callable[[], Any]) -> None:
    end = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > end:
            sys.exit(f"waited in vain until {what}")
        time.sleep(0.05)


class Fleet:
    """Three nodes with a replica each, and clients that discard what they receive."""

    def __init__(self, programs: Path, folder: Path, stack: ExitStack, seed: int) -> None:
        self.programs, self.folder, self.random = programs, folder, random.Random(seed)
        self.sockets = stack.enter_context(ExitStack())  # closed after the reader has ended
        self.pids: list[int] = []
        self.clients = selectors.DefaultSelector()
        for n in range(NODES):
            keeper = ["--keeper", KEEPER] if n else ["--keeper-api", KEEPER, "--keeper-raft", "127.0.0.1:17491"]
            node = subprocess.Popen([
                str(programs / "pushd"), "--auth", "none", "--listen", f"127.0.0.1:{17500 + n}", "--private", f"127.0.0.1:{17510 + n}",
                "--admin-socket", f"{folder}/{n}.sock", "--state-dir", f"{folder}/{n}", "--node-name", f"n{n}", "--inbox", "3",
                "--presence-groups", "room:*", "--log-level", "error", *keeper])
            stack.callback(node.wait)
            stack.callback(node.kill)
            self.pids.append(node.pid)
        self.api = http.client.HTTPConnection("127.0.0.1", 17510, timeout=PATIENCE)
        until("the store is open", self.stores)
        self.running = True
        reader = threading.Thread(target=self.read)
        reader.start()
        stack.callback(reader.join)
        stack.callback(setattr, self, "running", False)

    def stores(self) -> bool:
        try:
            return bool(self.call("POST", "/v1/send", {"user": "first", "class": "stored", "data": 1}).get("stored"))
        except OSError:
            self.api.close()
            return False

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """Returns the last line of the response. A body is JSON, unless it is a string already."""
        self.api.request(method, path, body if body is None or isinstance(body, str) else json.dumps(body))
        response = self.api.getresponse()
        text = response.read()
        if response.status != 200:
            raise OSError(f"{method} {path}: {response.status} {text[-200:]!r}")
        return json.loads(text.splitlines()[-1])

    def names(self, count: int) -> list[str]:
        return [str(uuid.UUID(int=self.random.getrandbits(128))) for _ in range(count)]

    def connect(self, count: int, group: str = "all") -> list[str]:
        users = self.names(count)
        for i, user in enumerate(users):
            client = self.sockets.enter_context(socket.create_connection(("127.0.0.1", 17500 + i % NODES)))
            client.sendall(f"GET /connect?user={user}&group={group} HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n".encode())
            self.clients.register(client, selectors.EVENT_READ)
        until("the users are connected", lambda: self.call("GET", f"/v1/groups/{group}/members?n=0&connected=1")["count"] >= count)
        return users

    def read(self) -> None:
        while self.running:
            for key, _ in self.clients.select(0.1):
                if not os.read(key.fd, 1 << 16):
                    self.clients.unregister(key.fd)

    def cpu(self) -> float:
        """Returns the seconds that all nodes have used."""
        return sum(int(f.read_text().split()[0]) for pid in self.pids for f in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9

    def memory(self, field: str) -> int:
        """Returns the sum of a field of the nodes' status, in bytes."""
        return sum(int(Path(f"/proc/{pid}/status").read_text().split(field + ":")[1].split()[0]) << 10 for pid in self.pids)


@dataclass
class Cost:
    cpu: float = 0  # seconds for each item
    rate: float = 0  # items per second
    memory: int = 0  # bytes by which the nodes' peaks exceed their sizes before


@contextmanager
def timed(fleet: Fleet, cost: Cost, items: int) -> Iterator[None]:
    for pid in fleet.pids:
        Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the peak
    resident, used, began = fleet.memory("VmRSS"), fleet.cpu(), time.monotonic()
    yield
    cost.rate = items / (time.monotonic() - began)
    cost.cpu = (fleet.cpu() - used) / items
    cost.memory = max(0, fleet.memory("VmHWM") - resident)


def publish(fleet: Fleet, users: list[str], count: int, query: str = "", **fields: str) -> Callable[[], list[str]]:
    """Prepares batches like those of the libraries, and returns the function that sends them and returns their IDs."""
    ids = fleet.names(count)
    lines = [json.dumps({"user": fleet.random.choice(users), "id": name, "data": DATA, **fields}) + "\n" for name in ids]
    bodies = ["".join(lines[i:i + LIBRARY_BATCH]) for i in range(0, count, LIBRARY_BATCH)]

    def send() -> list[str]:
        for body in bodies:
            fleet.call("POST", "/v1/publish" + query, body)
        return ids
    return send


def batches(query: str, **fields: str) -> Callable[[Fleet, int, Cost], None]:
    def run(fleet: Fleet, size: int, cost: Cost) -> None:
        send = publish(fleet, fleet.connect(1000), size, query, **fields)
        with timed(fleet, cost, size):
            send()
    return run


def large_stored(fleet: Fleet, size: int, cost: Cost) -> None:
    with timed(fleet, cost, size):
        for user in fleet.names(size):
            fleet.call("POST", "/v1/send", {"user": user, "class": "stored", "data": "x" * 64_000})


def multicast(fleet: Fleet, size: int, cost: Cost) -> None:
    users = fleet.connect(size)
    with timed(fleet, cost, 10 * size):
        for _ in range(10):
            fleet.call("POST", "/v1/send", {"users": users, "data": DATA})


def job(**fields: str) -> Callable[[Fleet, int, Cost], None]:
    def run(fleet: Fleet, size: int, cost: Cost) -> None:
        body = json.dumps({"id": "job", "rate": 1_000_000, "users": fleet.names(size), "data": DATA, **fields})
        with timed(fleet, cost, size):
            fleet.call("POST", "/v1/jobs", body)
            until("the job is done", lambda: fleet.call("GET", "/v1/jobs/job")["state"] == "done")
    return run


def member_pages(fleet: Fleet, size: int, cost: Cost) -> None:
    fleet.connect(size)
    with timed(fleet, cost, 10 * size // 100):
        for _ in range(10):
            page = fleet.call("GET", "/v1/groups/all/members?n=100")
            while page.get("more"):
                page = fleet.call("GET", "/v1/groups/all/members?n=100&after=" + page["members"][-1]["user"])


def first_member_page(fleet: Fleet, size: int, cost: Cost) -> None:
    fleet.connect(size)
    with timed(fleet, cost, 100):
        for _ in range(100):
            fleet.call("GET", "/v1/groups/all/members?n=100")


def online_query(fleet: Fleet, size: int, cost: Cost) -> None:
    users = fleet.connect(size)
    with timed(fleet, cost, 500):
        for user in fleet.random.choices(users, k=500):
            fleet.call("GET", "/v1/users/" + user)


def message_lookup(fleet: Fleet, size: int, cost: Cost) -> None:
    ids = publish(fleet, fleet.connect(1000), size)()
    with timed(fleet, cost, 500):
        for name in fleet.random.choices(ids, k=500):
            fleet.call("GET", "/v1/messages/" + name)


def follows(fleet: Fleet, size: int, cost: Cost) -> None:
    groups = fleet.names(size)
    with timed(fleet, cost, 100 * size):
        for user in fleet.names(100):
            fleet.call("POST", f"/v1/users/{user}/groups", {"groups": groups})


def presence_crowd(fleet: Fleet, size: int, cost: Cost) -> None:
    with timed(fleet, cost, size):
        fleet.connect(size, "room:1")


def pushctl_top(fleet: Fleet, size: int, cost: Cost) -> None:
    fleet.connect(size)
    with timed(fleet, cost, 10):
        for _ in range(10):
            subprocess.run([fleet.programs / "pushctl", "--node", f"{fleet.folder}/0.sock", "top", "-o", "json"], check=True, stdout=subprocess.DEVNULL)


# Each row has its name, its usual size, and its function.
ROWS: list[tuple[str, int, Callable[[Fleet, int, Cost], None]]] = [
    ("Plain batch, per message", 10_000, batches("")),
    ("A library's batch, per message", 10_000, batches("?results=each")),
    ("Plain batch, per stored message", 2_000, batches("", **{"class": "stored"})),
    ("A library's batch, per stored message", 2_000, batches("?results=each", **{"class": "stored"})),
    ("Stored message of 64 KB", 30, large_stored),
    ("Multicast, per user", 500, multicast),
    ("Job, per user", 100_000, job()),
    ("Stored job, per user", 5_000, job(**{"class": "stored"})),
    ("A whole member list, per page of 100", 500, member_pages),
    ("First page of 100 members", 500, first_member_page),
    ("Online query", 500, online_query),
    ("Lookup of a message", 20_000, message_lookup),
    ("Following groups, per group", 25, follows),
    ("Joining a presence room, per member", 500, presence_crowd),
    ("`pushctl top`", 500, pushctl_top),
]


def measure(options: argparse.Namespace, size: int, run: Callable[[Fleet, int, Cost], None]) -> Cost:
    cost = Cost()
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        run(Fleet(options.bin, Path(folder), stack, options.seed), size, cost)
    return cost


def describe(size: int, cost: Cost) -> str:
    return f"{size:,}: {cost.cpu * 1e6:,.1f} µs, {cost.rate:,.0f}/s, +{cost.memory / 1e6:.0f} MB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default=Path(__file__).resolve().parents[2] / "bin", help="the folder of the programs")
    parser.add_argument("--only", default="", help="a regular expression for the names of the rows")
    parser.add_argument("--scale", type=float, default=1, help="a factor for all sizes")
    parser.add_argument("--seed", type=int, default=1, help="for the generated names")
    options = parser.parse_args()
    if "BENCH_ALONE" not in os.environ:
        os.execvpe("unshare", ["unshare", "-rn", sys.executable, *sys.argv], {**os.environ, "BENCH_ALONE": "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the nodes are stopped
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    table = []
    for name, usual_size, run in ROWS:
        if re.search(options.only, name):
            size = max(1, int(options.scale * usual_size))
            usual, large = measure(options, size, run), measure(options, 10 * size, run)
            print(name, "is done", file=sys.stderr)
            growth = large.cpu / usual.cpu
            table.append((growth, f"| {name} | {describe(size, usual)} | {describe(10 * size, large)} | {growth:.2f} |"))
    print("| Feature | Usual size: CPU time, rate, memory | Ten times that | Growth of the CPU time |\n|---|--:|--:|--:|")
    print("\n".join(line for _, line in sorted(table, reverse=True)))


if __name__ == "__main__":
    main()
