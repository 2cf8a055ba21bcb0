"""The servers under test. Pushfleet and Centrifugo have the same methods for the features that both have."""
import http.client
import json
import random
import re
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from receivers import MARK, PATIENCE, UPGRADE, Client, Poll, Receivers, until

NODES, CLIENT_PORT, API_PORT, KEEPER = 3, 17500, 17510, "127.0.0.1:17490"
CALLERS = 16
Message = dict[str, Any]


@dataclass
class Cost:
    cpu: float = 0  # seconds of all servers for each item
    rate: float = 0  # items per second
    memory: int = 0  # bytes by which the servers' peaks exceed their sizes before


class Cluster:
    api_port = API_PORT

    def __init__(self, folder: Path, stack: ExitStack, seed: int) -> None:
        self.folder, self.stack, self.random = folder, stack, random.Random(seed)
        self.pids: list[int] = []
        self.cost = Cost()
        self.connections: dict[int, http.client.HTTPConnection] = {}  # by thread
        self.clients = Receivers(stack)
        self.reset()

    def reset(self) -> None:
        """Prepares a task, without the clients and groups of the one before."""
        self.clients.close_all()
        self.group = self.names(1)[0]
        self.room = "room:" + self.group

    def run(self, *command: object) -> None:
        server = subprocess.Popen([str(word) for word in command], stdout=sys.stderr, cwd=self.folder)
        self.stack.callback(server.wait)
        self.stack.callback(server.kill)
        self.pids.append(server.pid)

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """Returns the last line of the response. A body is JSON, unless it is a string already."""
        api = self.connections.setdefault(threading.get_ident(), http.client.HTTPConnection("127.0.0.1", self.api_port, timeout=PATIENCE))
        api.request(method, path, body if body is None or isinstance(body, str) else json.dumps(body))
        response = api.getresponse()
        text = response.read()
        if response.status != 200 or b'"error"' in text:
            raise OSError(f"{method} {path}: {response.status} {text[-200:]!r}")
        return json.loads(text.splitlines()[-1])

    def names(self, count: int) -> list[str]:
        return [str(uuid.UUID(int=self.random.getrandbits(128))) for _ in range(count)]

    def data(self) -> str:
        return MARK + "x" * self.random.randrange(50, 350)

    @contextmanager
    def timed(self, items: int, deliveries: int = 0) -> Iterator[None]:
        time.sleep(1)  # for the work that follows the preparation
        for pid in self.pids:
            Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the peak
        resident, used, received, began = self.memory("VmRSS"), self.cpu(), self.clients.received, time.monotonic()
        yield
        self.clients.await_received(received + deliveries)
        self.cost = Cost((self.cpu() - used) / items, items / (time.monotonic() - began), max(0, self.memory("VmHWM") - resident))

    def time_calls(self, call: Callable[[Any], object], arguments: Sequence[object], deliveries: int = 0) -> None:
        """Makes the calls side by side, as the workers of a back end do. Each must return a true value."""
        with self.timed(len(arguments), deliveries), ThreadPoolExecutor(CALLERS) as callers:
            assert all(list(callers.map(call, arguments)))

    def cpu(self) -> float:
        return sum(int(f.read_text().split()[0]) for pid in self.pids for f in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9

    def memory(self, field: str) -> int:
        return sum(int(Path(f"/proc/{pid}/status").read_text().split(field + ":")[1].split()[0]) << 10 for pid in self.pids)


class Pushfleet(Cluster):
    """Three nodes with a replica each."""

    def start(self, programs: Path, flags: list[str]) -> None:
        self.programs = programs.resolve()
        (self.folder / "pusher.toml").write_text('[shop]\nid = "1"\nkey = "key"\nsecrets = ["a secret for the benchmark"]\n')
        (self.folder / "events-secret").write_text("whsec_" + "A" * 44)
        for n in range(NODES):
            keeper = ["--keeper", KEEPER] if n else ["--keeper-api", KEEPER, "--keeper-raft", "127.0.0.1:17491"]
            self.run(self.programs / "pushd", "--listen", f"127.0.0.1:{CLIENT_PORT + n}", "--private", f"127.0.0.1:{API_PORT + n}",
                     "--admin-socket", self.folder / f"{n}.sock", "--state-dir", self.folder / str(n), "--node-name", f"n{n}", "--inbox", 3,
                     "--presence-groups", "room:*", "--log-level", "error", *keeper, *([] if "--auth" in flags else ["--auth", "none"]), *flags)
        for n in range(NODES):
            until("the store is open", lambda n=n: self.stores(n))  # type: ignore[misc]
        time.sleep(4)  # owners send to all nodes until the members have been steady for link.silence_max

    def stores(self, node: int) -> bool:
        with socket.socket(socket.AF_UNIX) as admin:
            admin.connect(f"{self.folder}/{node}.sock")
            body = '{"user":"first","class":"stored","data":1}'
            admin.sendall(f"POST /v1/send HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            return b'"stored":1' in admin.recv(4096)

    def client(self, node: int, user: str, group: str, transport: str = "ws", earlier: Client | None = None) -> Client:
        path, port = f"/connect?user={user}&resume=1", CLIENT_PORT + node % NODES
        if group:
            path += f"&subscribe={group}&members={group}" if group.startswith("room:") else f"&group={group}"
        if earlier:
            path += "&last=" + re.findall(r'"pos":"([^"]*)"', earlier.greeting.decode("latin-1"))[0]
        if transport == "poll":
            return Poll(port, path)
        return Client(port, path, {"ws": UPGRADE, "sse": "Accept: text/event-stream\r\n", "stream": ""}[transport], '"hello"', [])

    def batch(self, messages: list[Message]) -> tuple[str, str]:
        return "/v1/publish", "".join(json.dumps(m) + "\n" for m in messages)

    def send(self, message: Message) -> Any:
        return self.call("POST", "/v1/send", message)

    def members(self, group: str) -> int:
        return len(self.call("GET", f"/v1/groups/{group}/members?n=1000")["members"])

    def position(self) -> str:
        """Returns the parameter with which a history includes all messages so far."""
        return f"&including={self.send({'user': self.group, 'class': 'stored', 'data': 1})['seq']}"

    def history(self, user: str, position: str) -> int:
        return len(self.call("GET", f"/v1/users/{user}/messages?after=0{position}")["messages"])

    def newest(self, group: str, count: int) -> int:
        return len(self.call("GET", f"/v1/groups/{group}/messages?n={count}")["messages"])

    def online(self, users: list[str]) -> int:
        return len(self.call("POST", "/v1/online", {"users": users})["online"])


class Centrifugo(Cluster):
    """Three nodes and one Redis, which keeps one copy in memory, also of a stored message."""
    api_port = CLIENT_PORT

    def start(self, _programs: Path, _flags: list[str]) -> None:
        recovery = {"history_size": 100, "history_ttl": "60s", "force_recovery": True}
        (self.folder / "config.json").write_text(json.dumps({
            "engine": {"type": "redis"}, "client": {"insecure": True, "ping_interval": "1h"}, "http_api": {"insecure": True},
            "channel": {"without_namespace": recovery, "namespaces": [
                {"name": "user", "presence": True, **recovery}, {"name": "room", "presence": True, "join_leave": True, "force_push_join_leave": True}]},
            "usage_stats": {"disabled": True}, "log": {"level": "error"}}))
        self.run("redis-server", "--bind", "127.0.0.1", "--save", "", "--logfile", "redis.log")
        until("Redis listens", lambda: socket.create_connection(("127.0.0.1", 6379)))
        for n in range(NODES):
            self.run("centrifugo", "-c", "config.json", "-a", "127.0.0.1", "-p", CLIENT_PORT + n)
            until("Centrifugo listens", lambda n=n: socket.create_connection(("127.0.0.1", CLIENT_PORT + n)))  # type: ignore[misc]

    def client(self, node: int, user: str, group: str, transport: str = "ws", earlier: Client | None = None) -> Client:
        assert transport == "ws"
        own: Message = {"channel": "user:" + user}
        if earlier:
            own |= {"recover": True, "epoch": re.findall(r'"epoch":"([^"]*)"', earlier.greeting.decode("latin-1"))[0]}
        commands: list[Message] = [{"connect": {}}, {"subscribe": own}]
        if group:
            commands.append({"subscribe": {"channel": group}})
        if group.startswith("room:"):
            commands.append({"presence": {"channel": group}})
        numbered: list[object] = [{"id": 1 + i, **command} for i, command in enumerate(commands)]
        return Client(CLIENT_PORT + node % NODES, "/connection/websocket", UPGRADE, f'"id":{len(commands)}', numbered)

    def publication(self, m: Message) -> Message:
        return {"channel": m.get("group") or "user:" + m["user"], "data": m["data"], "idempotency_key": m.get("id", "")}

    def batch(self, messages: list[Message]) -> tuple[str, str]:
        return "/api/batch", json.dumps({"parallel": True, "commands": [{"publish": self.publication(m)} for m in messages]})

    def send(self, message: Message) -> Any:
        if "users" in message:
            return self.call("POST", "/api/broadcast", {"channels": ["user:" + user for user in message["users"]], "data": message["data"]})
        return self.call("POST", "/api/publish", self.publication(message))

    def members(self, group: str) -> int:
        return len(self.call("POST", "/api/presence", {"channel": group})["result"]["presence"])

    def position(self) -> str:
        return ""

    def history(self, user: str, _position: str) -> int:
        return len(self.call("POST", "/api/history", {"channel": "user:" + user, "limit": 64})["result"]["publications"])

    def newest(self, group: str, count: int) -> int:
        return len(self.call("POST", "/api/history", {"channel": group, "limit": count, "reverse": True})["result"]["publications"])

    def online(self, users: list[str]) -> int:
        queries = [{"channel": "user:" + user} for user in users]
        if len(queries) == 1:
            return int(self.call("POST", "/api/presence_stats", queries[0])["result"]["num_clients"])
        replies = self.call("POST", "/api/batch", {"parallel": True, "commands": [{"presence_stats": query} for query in queries]})["replies"]
        return sum(reply["presence_stats"]["num_clients"] for reply in replies)
