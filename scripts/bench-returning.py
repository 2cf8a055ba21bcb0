#!/usr/bin/env python3
"""Fills a store, kills its nodes, and measures 4,000 users who return to them with a cold page cache. Each user has five
messages of 256 B, which are spread over the whole store. Each node has a control group with a memory limit, and all run
in a network namespace of their own, so this needs root. Prints a table in Markdown.

  scripts/bench-returning.py                                      about 10 minutes, and 4 GB of disk
  scripts/bench-returning.py --stored 500000 --replicas 3 --pushd /tmp/old/pushd
"""
import argparse, asyncio, http.client, json, os, random, subprocess, sys, tempfile, time
from pathlib import Path
from typing import Any, Callable

sys.dont_write_bytecode = True
root = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(root / "scripts/peers"))
from confine import Group
from prepare import isolate

USERS, EACH, AT_ONCE, PATIENCE = 4000, 5, 500, 30


class Node:
    def __init__(self, options: argparse.Namespace, folder: Path, number: int) -> None:
        self.port, self.state = 17500 + 10 * number, folder / str(number)
        self.group = Group("store-%d" % number, options.memory << 20)
        keeper = ["--keeper", "127.0.0.1:17490"] if number else ["--keeper-api", "127.0.0.1:17490", "--keeper-raft", "127.0.0.1:17491"]
        self.command = [options.pushd, "--auth", "none", "--listen", "127.0.0.1:%d" % self.port, "--private", "127.0.0.1:%d" % (self.port + 1),
                        "--admin-socket", "%s.sock" % self.state, "--state-dir", str(self.state), "--node-name", "n%d" % number,
                        "--log-level", "error", "--inbox", str(options.replicas), *keeper]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, preexec_fn=self.group.enter)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def call(self, method: str, path: str, body: bytes | None = None) -> dict[str, Any]:
        """Returns the last line of the response, or nothing if the node does not respond."""
        if self.process.poll() is not None:
            sys.exit("a node has ended with %d; -9 means that it was out of memory" % self.process.returncode)
        connection = http.client.HTTPConnection("127.0.0.1", self.port + 1, timeout=120)
        try:
            connection.request(method, path, body)
            return json.loads(connection.getresponse().read().splitlines()[-1])
        except (OSError, ValueError, IndexError):
            return {}

    def store(self, lines: list[bytes]) -> int:
        return self.call("POST", "/v1/publish", b"".join(lines)).get("stored", 0)

    def cpu(self) -> float:
        fields = Path("/proc/%d/stat" % self.process.pid).read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def peak_mib(self) -> int:
        return int(Path("/proc/%d/status" % self.process.pid).read_text().split("VmHWM:")[1].split()[0]) >> 10

    def files(self) -> list[Path]:
        return [path for path in self.state.rglob("*") if path.is_file()]

    def forget_pages(self) -> None:
        os.sync()
        for path in self.files():
            with path.open("rb") as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def wait(what: str, done: Callable[[], Any]) -> None:
    end = time.monotonic() + 900
    while not done():
        if time.monotonic() > end:
            sys.exit("gave up waiting for " + what)
        time.sleep(0.2)


def line(user: object) -> bytes:
    return b'{"user":"user-%s","class":"stored","data":"%s"}\n' % (str(user).encode(), b"x" * 254)


def fill(node: Node, stored: int) -> None:
    for start in range(0, stored, 10000):
        lines = [line(i % (stored // EACH)) for i in range(start, min(stored, start + 10000))]
        if node.store(lines) != len(lines):
            sys.exit("the store has not confirmed all messages after %d" % start)


async def storm(nodes: list[Node], users: list[int]) -> int:
    """Returns how many users have had all their messages in time."""
    slots = asyncio.Semaphore(AT_ONCE)

    async def visit(user: int) -> None:
        async with slots:
            reader, writer = await asyncio.open_connection("127.0.0.1", random.choice(nodes).port)
            try:
                writer.write(b"GET /connect?user=user-%d HTTP/1.1\r\nHost: localhost\r\n\r\n" % user)
                for _ in range(EACH):
                    await reader.readuntil(b'xx"')
            finally:
                writer.close()

    done, _ = await asyncio.wait([asyncio.create_task(visit(user)) for user in users], timeout=PATIENCE)
    return sum(task.exception() is None for task in done)


def measure(nodes: list[Node], stored: int) -> str:
    def cpu() -> float:
        return sum(node.cpu() for node in nodes)

    def await_store() -> None:
        for node in nodes:
            wait("the store", lambda: node.store([line("first")]))

    await_store()
    before = cpu()
    fill(nodes[0], stored)
    time.sleep(3)  # for the work that follows the last message
    storing = (cpu() - before) / stored
    for node in nodes:
        node.kill()
    disk = sum(path.stat().st_size for path in nodes[0].files())
    began = time.monotonic()
    for node in nodes:
        node.forget_pages()
        node.start()
    await_store()
    start = time.monotonic() - began
    time.sleep(3)
    for node in nodes:
        node.forget_pages()
    began, before = time.monotonic(), cpu()
    served = asyncio.run(storm(nodes, random.Random(1).sample(range(stored // EACH), USERS)))
    return "| {:,} | {:.0f} µs | {:,} MiB | {:.0f} s | {:,} in {:.0f} s | {:.2f} ms | {:,} MiB |".format(
        stored, storing * 1e6, disk >> 20, start, served, time.monotonic() - began, (cpu() - before) / max(1, served) * 1e3, max(node.peak_mib() for node in nodes))


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--stored", type=lambda text: [int(n) for n in text.split(",")], default=[50000, 500000, 5000000], help="numbers of messages, from 20000")
    p.add_argument("--replicas", type=int, choices=[1, 3], default=1)
    p.add_argument("--memory", type=int, default=1024, help="memory limit of each node in MiB (1024)")
    p.add_argument("--pushd", type=os.path.abspath, default=str(root / "bin/pushd"))
    options = p.parse_args()
    isolate()
    print("| Stored | CPU per message | Disk | Start after the crash | Users served | CPU per user | Peak memory |\n|--:|--:|--:|--:|--:|--:|--:|")
    for stored in options.stored:
        with tempfile.TemporaryDirectory() as folder:
            nodes = [Node(options, Path(folder), number) for number in range(options.replicas)]
            try:
                print(measure(nodes, stored), flush=True)
            finally:
                for node in nodes:
                    node.kill()
                    node.group.remove()


if __name__ == "__main__":
    main()
