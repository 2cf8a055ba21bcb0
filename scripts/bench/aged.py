#!/usr/bin/env python3
"""Fills a store, and keeps a chat running until all its messages have been replaced three times. Half of the messages
go to full rooms, and both rooms and users are skewed. Users return, acknowledge and follow, and one is erased at the
end. The limits on count and size delete messages, and in the last fifth of each turnover the limit on age does.
Each node has a control group with a memory limit, so this needs root. Prints a table in Markdown, and writes a plot.
Exits with 1 if a message was refused, or a quiet user has lost one.

With --measure, most of each turnover is written at full speed, with a sixteenth for rooms, and is not measured. Each
node may use 4 GiB more meanwhile, as for the first filling. The older blocks have fewer holes than in a real chat. The
lower age falls into the short measured part, so its CPU time is higher than that of a whole turnover.

  scripts/bench/aged.py --measure 45 --bytes 4000     2 GiB, in a fraction of the time
  scripts/bench/aged.py                           2 GiB: about 3.2 hours, and up to 8 GiB of disk for each replica
  scripts/bench/aged.py --size 48                 about 5 minutes; in a smaller store, nothing gets old enough to expire
  scripts/bench/aged.py --size 48 --measure 10
  scripts/bench/aged.py --replicas 3 --pushd /tmp/old/pushd
  scripts/bench/aged.py --centrifugo --memory 8192    needs centrifugo and redis-server; has no acknowledgements or follows
"""
import argparse
import http.client
import itertools
import json
import os
import random
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parent / "peers"))
from confine import UNIFIED, Group, preferred
from prepare import isolate
from returning import Centrifugo, Node, Process, Redis, cpu, is_idle, post, root, wait

TURNOVERS, SAMPLES, TICK = 3, 30, 0.05  # samples per turnover; seconds between two batches, and between two visits
OVERHEAD, ROOM_MESSAGES, USER_MESSAGES = 170, 100, 5  # bytes that the store adds to a message; messages per receiver
FILL_BYTES, FILL_WRITERS = 1 << 20, 3  # of one request at full speed; concurrent requests
FILL_MEMORY = 4096  # further MiB at full speed, because the server keeps the blocks of the last 10 s
SETTLE_MAX = 60  # seconds for the background work that follows writes at full speed
AT_ONCE = "--now", "--all", "--why", "benchmark"
Target = tuple[str, str]  # "user" or "group", and a name


def first_frames(server: Node | Centrifugo, user: int) -> bytes:
    """Connects a user, and returns what arrives until the first pause."""
    received = b""
    with suppress(OSError), socket.create_connection(("127.0.0.1", server.port), timeout=5) as connection:
        connection.sendall(server.request(user).replace(b"Host:", b"Accept: text/event-stream\r\nHost:"))  # for positions
        while part := connection.recv(1 << 20):
            received += part
            connection.settimeout(0.02 if b'xx"' in received else 1)
    return received


def call(port: int, method: str, path: str) -> tuple[int, bytes]:
    with suppress(OSError, http.client.HTTPException), closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.read()
    return 0, b""


def limit_memory(group: Group, mib: int) -> bool:
    with suppress(OSError):  # the kernel has not freed enough of the page cache yet
        (group.memory / ("memory.max" if UNIFIED else "memory.limit_in_bytes")).write_text(str(mib << 20))
        return True
    return False


class Pushfleet:
    def __init__(self, options: argparse.Namespace, folder: Path, cleanup: ExitStack) -> None:
        self.pushctl = Path(options.pushd).with_name("pushctl")
        self.nodes: list[Node] = []
        for number in range(options.replicas):
            self.nodes.append(Node(options, folder, number))
            cleanup.callback(self.nodes[-1].group.remove)
            cleanup.callback(self.nodes[-1].kill)
        self.processes: list[Process] = list(self.nodes)
        for node in self.nodes:
            wait("the store", partial(node.store, ["first"]))
        self.control("knob", "set", "inbox.trim_max", "1000000000", *AT_ONCE)
        self.control("knob", "set", "inbox.bytes_max", f"{options.size}MiB", *AT_ONCE)

    def control(self, *words: str) -> None:
        target = ["--keeper", "127.0.0.1:17490"] if words[0] == "knob" else ["--node", f"{self.nodes[0].state}.sock"]
        subprocess.run([str(self.pushctl), *target, *words], check=True, stdout=subprocess.DEVNULL)

    def set_memory(self, mib: int) -> None:
        """Gives the nodes another memory limit, as soon as they fit into it."""
        self.control("knob", "set", "gc.memory_limit", f"{mib // 2}MiB", *AT_ONCE)
        deadline = time.monotonic() + SETTLE_MAX
        for node in self.nodes:
            while resident_mib(node) > mib * 3 / 4 and time.monotonic() < deadline:
                time.sleep(0.2)
            wait("the memory limit", partial(limit_memory, node.group, mib))

    def store(self, targets: list[Target], data: str) -> int:
        body = "".join(f'{{"{kind}":"{name}","class":"stored","data":"{data}"}}\n' for kind, name in targets)
        return int(post(random.choice(self.nodes).port + 1, "/v1/publish?wait=30s", body.encode()).get("stored", 0))

    def visit(self, user: int, room: str) -> bool:
        node = random.choice(self.nodes)
        positions = re.findall(rb"^id: ?(\S+)", first_frames(node, user), re.MULTILINE)
        if not positions:
            return False
        with suppress(OSError), socket.create_connection(("127.0.0.1", node.port), timeout=5) as connection:  # a resume acknowledges
            connection.sendall(node.request(user).replace(b" HTTP", b"&last=%s HTTP" % positions[-1]))
            connection.recv(4096)
        return call(node.port + 1, "PUT", f"/v1/users/user-{user}/groups/{room}")[0] == 200

    def has_message(self, user: int) -> bool:
        return any(b'xx"' in first_frames(self.nodes[0], user) for _ in range(5))

    def disk(self) -> int:
        output = subprocess.run(["du", "-sb", *(str(node.state / "inbox") for node in self.nodes)], capture_output=True, text=True, check=False).stdout
        return max(int(line.split()[0]) for line in output.splitlines())


class CentrifugoWithRedis:
    def __init__(self, options: argparse.Namespace, folder: Path, cleanup: ExitStack) -> None:
        group = Group("centrifugo", options.memory << 20)
        cleanup.callback(group.remove)
        redis = Redis(group)
        cleanup.callback(redis.kill)
        time.sleep(1)  # Centrifugo exits without Redis
        self.server = Centrifugo(group, folder, f"{options.turnover:.0f}s")
        cleanup.callback(self.server.kill)
        self.processes: list[Process] = [self.server, redis]
        wait("Centrifugo", lambda: self.server.store(["first"]))

    def control(self, *words: str) -> None:
        """Centrifugo has neither knobs nor erasures."""

    def set_memory(self, mib: int) -> None:
        """Redis cannot give memory back."""

    def store(self, targets: list[Target], data: str) -> int:
        commands = [{"publish": {"channel": name, "data": data}} for _, name in targets]
        replies = post(self.server.port, "/api/batch", json.dumps({"parallel": True, "commands": commands}).encode()).get("replies", [])
        return sum("publish" in reply for reply in replies)

    def visit(self, user: int, room: str) -> bool:
        return bool(first_frames(self.server, user))

    def has_message(self, user: int) -> bool:
        return b'xx"' in first_frames(self.server, user)

    def disk(self) -> int:
        return 0


@dataclass
class Sample:
    cpu: float  # µs per message, of all processes
    memory: float  # MiB, of the largest process
    disk: float  # MiB, of the largest replica
    wait: float  # ms, of the slowest write
    refused: int
    failed_visits: int
    lost: int = 0


def resident_mib(process: Process) -> float:
    return int(Path(f"/proc/{process.process.pid}/status").read_text().split("VmRSS:")[1].split()[0]) / 1024


class Chat:
    def __init__(self, options: argparse.Namespace, server: Pushfleet | CentrifugoWithRedis, pool: ThreadPoolExecutor) -> None:
        self.options = options
        self.server = server
        self.pool = pool
        self.random = random.Random(1)
        self.data = "x" * options.bytes
        self.users = options.messages // USER_MESSAGES
        self.rooms = max(1, options.messages // 20 // ROOM_MESSAGES)
        self.filled = itertools.count()
        self.quiet_names = itertools.count(self.users)
        self.quiet: deque[int] = deque(maxlen=SAMPLES // 2 + 1)  # the users who have not returned yet
        self.failed = False

    def skewed(self, count: int) -> int:
        """A hundredth of the numbers gets a tenth of the draws."""
        return int(count * self.random.random() ** 2)

    def user(self) -> Target:
        return "user", f"user-{self.skewed(self.users)}"

    def room(self) -> Target:
        return "group", f"room-{self.skewed(self.rooms)}"

    def either(self) -> Target:
        return self.random.choice([self.user, self.room])()

    def control(self, *words: str) -> None:
        try:
            self.server.control(*words)
        except subprocess.CalledProcessError as error:
            print(error, file=sys.stderr)
            self.failed = True

    def set_age(self, age: str) -> None:
        self.control("knob", "set", *AT_ONCE, "inbox.age_max", age)

    def add_quiet_user(self) -> None:
        self.quiet.append(next(self.quiet_names))
        self.server.store([("user", f"user-{self.quiet[-1]}")], self.data)

    def settle(self, seconds_max: float) -> None:
        deadline = time.monotonic() + seconds_max
        wait("idle servers", lambda: is_idle(self.server.processes) or time.monotonic() > deadline)

    def fill(self, share: float) -> None:
        """Writes a share of the store at full speed. That is an overload, so refused messages are only made up for."""
        self.server.set_memory(self.options.memory + FILL_MEMORY)
        began, refused = time.monotonic(), 0
        with ThreadPoolExecutor(FILL_WRITERS) as writers:
            for _ in range(SAMPLES):
                self.add_quiet_user()
                missing = round(share * self.options.messages * 16 / 15 / SAMPLES)
                while missing > 0:
                    targets = [self.user() if i % 16 else ("group", f"room-{i // 16 % self.rooms}") for i in itertools.islice(self.filled, missing)]
                    size = FILL_BYTES // (self.options.bytes + OVERHEAD) + 1
                    missing -= sum(writers.map(partial(self.server.store, data=self.data), (targets[i:i + size] for i in range(0, missing, size))))
                    refused += missing
                    if refused > self.options.messages:
                        sys.exit("the store keeps refusing messages")
                    for process in self.server.processes:
                        process.check()
        written = time.monotonic()
        self.settle(SETTLE_MAX)
        self.server.set_memory(self.options.memory)
        self.settle(10)
        print(f"Wrote {share:.0%} of the store in {written - began:.0f} s, with {refused} refusals, and rested for {time.monotonic() - written:.0f} s.", file=sys.stderr)

    def write(self, targets: list[Target], due: float) -> tuple[int, float]:
        return len(targets) - self.server.store(targets, self.data), time.monotonic() - due

    def sample(self, seconds: float, target: Callable[[], Target], with_visits: bool) -> Sample:
        began, before = time.monotonic(), cpu(self.server.processes)
        batch = max(1, round(self.options.rate * TICK))
        writes, visits = [], []
        for tick in range(max(1, round(seconds / TICK))):
            due = began + (tick + 1) * TICK
            time.sleep(max(0, due - time.monotonic()))
            writes.append(self.pool.submit(self.write, [target() for _ in range(batch)], due))
            if with_visits:
                user = self.skewed(self.users)
                visits.append(self.pool.submit(self.server.visit, user, f"room-{(user + tick % 3) % self.rooms}"))
        refused, waits = zip(*(write.result() for write in writes))
        failed = sum(visit.done() and not visit.result() for visit in visits)  # waiting for the last ones would pause the writes
        cost = (cpu(self.server.processes) - before) / len(writes) / batch * 1e6
        return Sample(cost, max(map(resident_mib, self.server.processes)), self.server.disk() / 2**20, max(waits) * 1e3, sum(refused), failed)

    def turnover(self) -> list[Sample]:
        """Each sample has a quiet user, who returns up to half a turnover later."""
        began, seconds = time.monotonic(), min(self.options.measure, self.options.turnover)
        if seconds < self.options.turnover:
            self.fill(1 - seconds / self.options.turnover)
        samples = []
        running: list[Future[None]] = []
        for i in range(SAMPLES):
            if i == SAMPLES * 4 // 5:  # what is older than this turnover expires at once
                running.append(self.pool.submit(self.set_age, f"{max(60, time.monotonic() - began):.0f}s"))
            self.add_quiet_user()
            samples.append(self.sample(seconds / SAMPLES, self.either, True))
            samples[-1].lost = int(not self.server.has_message(self.quiet[0]))
        self.set_age("72h")
        for command in running:
            command.result()
        return samples

    def erasure(self) -> list[Sample]:
        """Keeps the chat running until an erased user is wiped from the disks."""
        self.control("erase", "user-10")
        command = self.pool.submit(self.control, "wipe", "--now")
        samples = [self.sample(1, self.either, True)]
        while not command.done():
            samples.append(self.sample(1, self.either, True))
        return samples


def row(name: str, samples: list[Sample]) -> None:
    cells = [name, f"{sum(s.cpu for s in samples) / len(samples):.0f} µs", f"{statistics.median(s.cpu for s in samples):.0f} µs",
             f"{max(s.memory for s in samples):.0f} MiB", f"{max(s.disk for s in samples):.0f} MiB", f"{max(s.wait for s in samples):.0f} ms",
             sum(s.refused for s in samples), sum(s.failed_visits for s in samples), sum(s.lost for s in samples)]
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def plot(samples: list[Sample]) -> str:
    """Returns an SVG image with a panel for each value, and a box for each turnover."""
    panels = {"cpu": "CPU per message, µs", "memory": "Memory, MiB", "disk": "Disk, MiB", "wait": "Slowest write, ms"}
    parts = ['<svg xmlns="http://www.w3.org/2000/svg" width="940" height="620" font-family="sans-serif"><rect width="940" height="620" fill="white"/>']
    for panel, (field, title) in enumerate(panels.items()):
        values = [getattr(sample, field) for sample in samples]
        highest, top = max(1, *values), 30 + 150 * panel
        points = " ".join(f"{20 + 300 * (i + 1) / SAMPLES:.0f},{top + 115 * (1 - value / highest):.0f}" for i, value in enumerate(values))
        parts.append(f'<text x="20" y="{top - 8}">{title}: 0 to {highest:.0f}</text>')
        parts += [f'<rect x="{20 + 300 * i}" y="{top}" width="300" height="115" fill="none" stroke="silver"/>' for i in range(TURNOVERS)]
        parts.append(f'<polyline points="{points}" fill="none" stroke="steelblue" stroke-width="2"/>')
    return "\n".join(parts) + "</svg>\n"


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--size", type=int, default=2048, help="inbox.bytes_max in MiB (2048)")
    p.add_argument("--rate", type=int, default=1000, help="messages per second (1000)")
    p.add_argument("--bytes", type=int, default=1000, help="size of a message (1000)")
    p.add_argument("--measure", type=float, default=float("inf"), metavar="SECONDS", help="measure only this much of each turnover (all of it)")
    p.add_argument("--replicas", type=int, choices=[1, 3], default=1)
    p.add_argument("--memory", type=int, default=1024, help="memory limit of each node in MiB (1024)")
    p.add_argument("--pushd", type=os.path.abspath, default=str(root / "bin/pushd"), help="pushctl must be in the same folder")
    p.add_argument("--plot", type=Path, default=root / "bin/aged.svg", help="the file for the plot (bin/aged.svg)")
    p.add_argument("--centrifugo", action="store_true", help="measure Centrifugo with Redis instead")
    options = p.parse_args()
    options.messages = (options.size << 20) // (options.bytes + OVERHEAD)
    options.turnover = options.messages / (options.rate / 2)  # seconds; a message to a full room takes no further space
    isolate()
    options.plot.parent.mkdir(parents=True, exist_ok=True)
    print(f"At this rate, a whole turnover takes {options.turnover / 60:.1f} minutes.", file=sys.stderr)
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        server = CentrifugoWithRedis(options, folder, cleanup) if options.centrifugo else Pushfleet(options, folder, cleanup)
        cleanup.enter_context(preferred())
        chat = Chat(options, server, cleanup.enter_context(ThreadPoolExecutor(128)))
        chat.fill(1)
        print("| Phase | CPU per message | Median | Memory | Disk | Slowest write | Refused | Failed visits | Lost |\n|---|" + "--:|" * 8)
        samples = []
        for number in range(TURNOVERS):
            samples += chat.turnover()
            row(f"Turnover {number + 1}", samples[-SAMPLES:])
            options.plot.write_text(plot(samples))
        chat.fill(0.5)  # replaces what has expired, because a full store is cleaned most often
        for name, target in ("Only writes to users", chat.user), ("Only writes to full rooms", chat.room):
            # A sixteenth of the store takes two passes of the cleaner. The median shows the cost between them.
            phase = [chat.sample(1, target, False) for _ in range(max(5, round(options.messages / 16 / options.rate)))]
            row(name, phase)
            samples += phase
        erasure = chat.erasure()
        row(f"An erasure, for {len(erasure)} s", erasure)
        samples += erasure
    sys.exit(chat.failed or any(sample.refused or sample.lost for sample in samples))


if __name__ == "__main__":
    main()
