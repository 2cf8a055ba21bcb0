#!/usr/bin/env python3
"""Fills a store, kills its nodes, and measures three rounds of 4,000 users who return to them with a cold page cache.
Each user has five messages of 256 B, which are spread over the whole store. Each node has a control group with
a memory limit, and all run in a network namespace of their own, so this needs root. Prints a table in Markdown.

  scripts/bench/returning.py                                      about 10 minutes, and 4 GB of disk
  scripts/bench/returning.py --stored 500000 --replicas 3 --pushd /tmp/old/pushd
  scripts/bench/returning.py --centrifugo --memory 8192           needs centrifugo and redis-server, which do not crash
"""
import argparse, asyncio, http.client, json, os, random, subprocess, sys, tempfile, time
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Callable, Sequence

sys.dont_write_bytecode = True
root = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(root / "scripts/bench/peers"))
from confine import Group
from prepare import isolate

USERS, ROUNDS, EACH, BATCH, AT_ONCE, PATIENCE = 4000, 3, 5, 2000, 500, 30
DATA = b'"%s"' % (b"x" * 254)


def post(port: int, path: str, body: bytes) -> Any:
    """Returns the last line of the response, or nothing if the server does not respond."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
    try:
        connection.request("POST", path, body)
        return json.loads(connection.getresponse().read().splitlines()[-1])
    except (OSError, ValueError, IndexError, http.client.HTTPException):
        return {}


class Process:
    process: subprocess.Popen[bytes]

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def check(self) -> None:
        if self.process.poll() is not None:
            sys.exit("a server has ended with %d; -9 means that it was out of memory" % self.process.returncode)

    def cpu(self) -> float:
        self.check()
        fields = Path("/proc/%d/stat" % self.process.pid).read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def peak_mib(self) -> int:
        return int(Path("/proc/%d/status" % self.process.pid).read_text().split("VmHWM:")[1].split()[0]) >> 10


class Node(Process):
    def __init__(self, options: argparse.Namespace, folder: Path, number: int, *flags: str) -> None:
        self.port, self.state = 17500 + 10 * number, folder / str(number)
        self.group = Group("store-%d" % number, options.memory << 20)
        keeper = ["--keeper", "127.0.0.1:17490"] if number else ["--keeper-api", "127.0.0.1:17490", "--keeper-raft", "127.0.0.1:17491"]
        self.command = [options.pushd, "--auth", "none", "--listen", "127.0.0.1:%d" % self.port, "--private", "127.0.0.1:%d" % (self.port + 1),
                        "--admin-socket", "%s.sock" % self.state, "--state-dir", str(self.state), "--node-name", "n%d" % number,
                        "--log-level", "error", "--inbox", str(options.replicas), *keeper, *flags]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, preexec_fn=self.group.enter)

    def store(self, users: list[object]) -> bool:
        self.check()
        body = b"".join(b'{"user":"user-%s","class":"stored","data":%s}\n' % (str(user).encode(), DATA) for user in users)
        return bool(post(self.port + 1, "/v1/publish", body).get("stored") == len(users))

    def replicas_in_sync(self) -> int:
        stats = subprocess.run(["curl", "-s", "--unix-socket", "%s.sock" % self.state, "http://pushd/v1/stats"], capture_output=True).stdout
        return stats.count(b'"in_sync":true')

    def request(self, user: int) -> bytes:
        return b"GET /connect?user=user-%d HTTP/1.1\r\nHost: localhost\r\n\r\n" % user

    def files(self) -> list[Path]:
        return [path for path in self.state.rglob("*") if path.is_file()]

    def forget_pages(self) -> None:
        os.sync()
        for path in self.files():
            with path.open("rb") as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Redis(Process):
    def __init__(self, group: Group) -> None:
        self.process = subprocess.Popen(["redis-server", "--bind", "127.0.0.1", "--save", ""], stdout=subprocess.DEVNULL, preexec_fn=group.enter)


class Centrifugo(Process):
    port = 17550

    def __init__(self, group: Group, folder: Path, ttl: str = "72h") -> None:
        config = folder / "centrifugo.json"
        config.write_text(json.dumps({
            "engine": {"type": "redis"}, "client": {"insecure": True}, "http_api": {"insecure": True}, "sse": {"enabled": True},
            "channel": {"without_namespace": {"history_size": 100, "history_ttl": ttl, "force_recovery": True}},
            "usage_stats": {"disabled": True}, "log": {"level": "error"}}))
        self.process = subprocess.Popen(["centrifugo", "-c", str(config), "-a", "127.0.0.1", "-p", str(self.port)], stdout=sys.stderr, preexec_fn=group.enter)

    def store(self, users: list[object]) -> bool:
        self.check()
        commands = b",".join(b'{"publish":{"channel":"user-%s","data":%s}}' % (str(user).encode(), DATA) for user in users)
        replies = post(self.port, "/api/batch", b'{"parallel":true,"commands":[%s]}' % commands).get("replies", [])
        return sum("publish" in reply for reply in replies) == len(users)

    def request(self, user: int) -> bytes:
        body = b'{"id":1,"connect":{}}\n{"id":2,"subscribe":{"channel":"user-%d","recover":true}}' % user
        return b"POST /connection/sse HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)


def wait(what: str, done: Callable[[], Any]) -> None:
    end = time.monotonic() + 900
    while not done():
        if time.monotonic() > end:
            sys.exit("gave up waiting for " + what)
        time.sleep(0.2)


def fill(server: Node | Centrifugo, stored: int, processes: Sequence[Process]) -> str:
    """Returns the CPU time per message."""
    before = cpu(processes)
    for start in range(0, stored, BATCH):
        if not server.store([i % (stored // EACH) for i in range(start, min(stored, start + BATCH))]):
            sys.exit("the store has not confirmed all messages after %d" % start)
    time.sleep(3)  # for the work that follows the last message
    return "%.0f µs" % ((cpu(processes) - before) / stored * 1e6)


def cpu(processes: Sequence[Process]) -> float:
    return sum(process.cpu() for process in processes)


def is_idle(processes: Sequence[Process]) -> bool:
    """A node also reads its whole store in the background, to verify it or to build the read copy."""
    before = cpu(processes)
    time.sleep(2)
    return cpu(processes) - before < 0.15 * len(processes)


async def storm(servers: Sequence[Node | Centrifugo], users: list[int]) -> int:
    """Returns how many users have had all their messages in time."""
    slots = asyncio.Semaphore(AT_ONCE)

    async def visit(user: int) -> None:
        async with slots:
            server = random.choice(servers)
            reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
            try:
                writer.write(server.request(user))
                for _ in range(EACH):
                    await reader.readuntil(b'xx"')
            finally:
                writer.close()

    done, _ = await asyncio.wait([asyncio.create_task(visit(user)) for user in users], timeout=PATIENCE)
    return sum(task.exception() is None for task in done)


def serve(servers: Sequence[Node | Centrifugo], stored: int, processes: Sequence[Process]) -> list[str]:
    """Returns the users who were served in the slowest round, and the CPU time per user in each round."""
    rounds, costs = [], []
    for seed in range(ROUNDS):
        wait("idle servers", lambda: is_idle(processes))
        for server in servers:
            if isinstance(server, Node):
                server.forget_pages()
        began, before = time.monotonic(), cpu(processes)
        served = asyncio.run(storm(servers, random.Random(seed).sample(range(stored // EACH), USERS)))
        rounds.append((time.monotonic() - began, served))
        costs.append("%.2f" % ((cpu(processes) - before) / max(1, served) * 1e3))
    return ["{1:,} in {0:.1f} s".format(*max(rounds)), ", ".join(costs) + " ms"]


def measure_pushd(options: argparse.Namespace, folder: Path, stored: int, cleanup: ExitStack) -> list[str]:
    nodes, filled = [], folder / "filled"
    for number in range(options.replicas):
        nodes.append(Node(options, folder, number))
        cleanup.callback(nodes[-1].group.remove)
        cleanup.callback(nodes[-1].kill)

    def await_store() -> None:
        for node in nodes:
            wait("the store", lambda: node.store(["first"]))
        wait("all replicas", lambda: len(nodes) == 1 or nodes[0].replicas_in_sync() == len(nodes))

    storing = ""
    if not filled.exists():  # otherwise an earlier run has ended with a crash
        await_store()
        storing = fill(nodes[0], stored, nodes)
        filled.touch()
    peak = max(node.peak_mib() for node in nodes)
    for node in nodes:
        node.kill()
    disk = sum(path.stat().st_size for path in nodes[0].files())
    began = time.monotonic()
    for node in nodes:
        node.forget_pages()
        node.start()
    await_store()
    start = time.monotonic() - began
    served = serve(nodes, stored, nodes)
    return [storing, "{:,} MiB".format(disk >> 20), "%.0f s" % start, *served, "{:,} MiB".format(max(peak, *(node.peak_mib() for node in nodes)))]


def measure_centrifugo(options: argparse.Namespace, folder: Path, stored: int, cleanup: ExitStack) -> list[str]:
    group = Group("centrifugo", options.memory << 20)
    cleanup.callback(group.remove)
    redis = Redis(group)
    cleanup.callback(redis.kill)
    time.sleep(1)  # Centrifugo exits without Redis
    server = Centrifugo(group, folder)
    cleanup.callback(server.kill)
    wait("Centrifugo", lambda: server.store(["first"]))
    storing = fill(server, stored, [server, redis])
    return [storing, "", "", *serve([server], stored, [server, redis]), "{:,} MiB".format(server.peak_mib() + redis.peak_mib())]


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--stored", type=lambda text: [int(n) for n in text.split(",")], default=[50000, 500000, 5000000], help="numbers of messages, from 20000")
    p.add_argument("--replicas", type=int, choices=[1, 3], default=1)
    p.add_argument("--memory", type=int, default=1024, help="memory limit of each node in MiB (1024)")
    p.add_argument("--pushd", type=os.path.abspath, default=str(root / "bin/pushd"))
    p.add_argument("--keep", metavar="DIR", help="keep the stores in this folder, and use those that an earlier run has filled")
    p.add_argument("--centrifugo", action="store_true", help="measure Centrifugo with Redis instead")
    options = p.parse_args()
    isolate()
    print("| Stored | CPU per message | Disk | Start after the crash | Users served | CPU per user | Peak memory |\n|--:|--:|--:|--:|--:|--:|--:|")
    for stored in options.stored:
        with ExitStack() as cleanup:
            folder = Path(options.keep or cleanup.enter_context(tempfile.TemporaryDirectory()), "%d-%d" % (stored, options.replicas))
            folder.mkdir(parents=True, exist_ok=True)
            measure = measure_centrifugo if options.centrifugo else measure_pushd
            print("| {:,} | {} |".format(stored, " | ".join(measure(options, folder, stored, cleanup))), flush=True)


if __name__ == "__main__":
    main()
