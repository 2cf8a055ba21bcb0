"""The rows of the table. Each task prepares a cluster, and times one feature."""
import hashlib
import hmac
import http.server
import json
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from clusters import API_PORT, CLIENT_PORT, NODES, Centrifugo, Message, Pushfleet
from receivers import MARK, UPGRADE, Client, until

Either = Pushfleet | Centrifugo
HERE = Path(__file__).resolve().parent
BATCH = 500  # messages in a request, as in the libraries
BACK_END_PORT = 17520
STORED = {"class": "stored"}


def connect(cluster: Either, count: int, group: str = "", transport: str = "ws") -> dict[str, Client]:
    clients = {user: cluster.clients.add(cluster.client(i, user, group, transport)) for i, user in enumerate(cluster.names(count))}
    cluster.clients.await_ready()
    return clients


def messages_to(cluster: Either, users: list[str], fields: Message) -> list[Message]:
    return [{"user": user, "id": name, "data": cluster.data(), **fields} for user, name in zip(users, cluster.names(len(users)))]


def traffic(cluster: Either, count: int, fields: Message) -> list[Message]:
    return messages_to(cluster, cluster.random.choices(list(connect(cluster, 1000)), k=count), fields)


def in_batches(cluster: Either, messages: list[Message]) -> Callable[[], object]:
    requests = [cluster.batch(messages[i:i + BATCH]) for i in range(0, len(messages), BATCH)]
    return lambda: [cluster.call("POST", path, body) for path, body in requests]


def batches(cluster: Either, size: int, fields: Message) -> None:
    send = in_batches(cluster, traffic(cluster, size, fields))
    with cluster.timed(size, size):
        send()


def library(cluster: Pushfleet, size: int, command: list[object], fields: Message) -> None:
    file = cluster.folder / "messages.json"
    file.write_text(json.dumps(traffic(cluster, size, fields)))
    with subprocess.Popen([*map(str, command), f"http://127.0.0.1:{API_PORT}", str(file)], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as publisher:
        assert publisher.stdin and publisher.stdout and publisher.stdout.readline()
        with cluster.timed(size, size):
            publisher.stdin.close()
            assert publisher.wait() == 0


def calls(cluster: Either, size: int) -> None:
    cluster.time_calls(cluster.send, traffic(cluster, size, {}), size)


def multicast(cluster: Either, size: int) -> None:
    users = list(connect(cluster, size))
    with cluster.timed(10 * size, 10 * size):
        for _ in range(10):
            cluster.send({"users": users, "data": cluster.data()})


def group_deliveries(cluster: Either, size: int, transport: str) -> None:
    connect(cluster, size, cluster.group, transport)
    with cluster.timed(20 * size):
        for sent in range(20):
            cluster.send({"group": cluster.group, "data": cluster.data()})
            cluster.clients.await_received((sent + 1) * size)


def large_stored(cluster: Pushfleet, size: int) -> None:
    with cluster.timed(size):
        for user in cluster.names(size):
            cluster.send({"user": user, "data": "x" * 64_000, **STORED})


def job(cluster: Pushfleet, size: int, fields: Message) -> None:
    body = json.dumps({"id": cluster.group, "rate": 1_000_000, "users": cluster.names(size), "data": cluster.data(), **fields})

    def is_done() -> bool:
        time.sleep(0.05)
        return bool(cluster.call("GET", "/v1/jobs/" + cluster.group)["state"] == "done")
    with cluster.timed(size):
        cluster.call("POST", "/v1/jobs", body)
        until("the job is done", is_done)


def resumes(cluster: Either, size: int) -> None:
    earlier = connect(cluster, size)
    cluster.clients.close(list(earlier.values()))
    in_batches(cluster, messages_to(cluster, list(earlier), {}))()
    with cluster.timed(size, size):
        for i, (user, client) in enumerate(earlier.items()):
            cluster.clients.add(cluster.client(i + 1, user, "", earlier=client))


def presence_crowd(cluster: Either, size: int) -> None:
    with cluster.timed(size):
        connect(cluster, size, cluster.room)


def member_list(cluster: Either, size: int) -> None:
    connect(cluster, size, cluster.room)
    cluster.time_calls(lambda _: cluster.members(cluster.room) == size, range(200))


def member_pages(cluster: Pushfleet, size: int) -> None:
    connect(cluster, size, cluster.group)
    path = f"/v1/groups/{cluster.group}/members?n=100"
    with cluster.timed(10 * size // 100):
        for _ in range(10):
            page = cluster.call("GET", path)
            while page.get("more"):
                page = cluster.call("GET", path + "&after=" + page["members"][-1]["user"])


def online_queries(cluster: Either, size: int, each: int, count: int) -> None:
    users = list(connect(cluster, size))
    cluster.time_calls(lambda some: cluster.online(some) == each, [cluster.random.sample(users, k=each) for _ in range(count)])


def newest_pages(cluster: Either, size: int) -> None:
    rooms = cluster.names(size // 100)
    in_batches(cluster, [{"group": room, "data": cluster.data(), **STORED} for room in 100 * rooms])()
    cluster.time_calls(lambda room: cluster.newest(room, 30) == 30, cluster.random.choices(rooms, k=2000))


def histories(cluster: Either, size: int, with_position: bool) -> None:
    users = cluster.names(size // 20)
    in_batches(cluster, messages_to(cluster, 20 * users, STORED))()
    position = cluster.position() if with_position else ""
    cluster.time_calls(lambda user: cluster.history(user, position) == 20, cluster.random.choices(users, k=2000))


def per_message(cluster: Pushfleet, size: int, fields: Message, request: Callable[[Message], tuple[Any, ...]]) -> None:
    """Times a call about each of some messages, or about their users."""
    messages = traffic(cluster, size, fields)
    in_batches(cluster, messages)()
    cluster.clients.await_received(size)
    cluster.time_calls(lambda m: cluster.call(*request(m)) is not None, cluster.random.sample(messages, k=size // 10))


def per_member(cluster: Pushfleet, size: int, path: str) -> None:
    users = list(connect(cluster, size, cluster.group))
    cluster.time_calls(lambda user: cluster.call("DELETE", path.format(group=cluster.group, user=user)), users[:size // 2])


def erasure(cluster: Pushfleet, size: int) -> None:
    users = cluster.names(size)
    in_batches(cluster, messages_to(cluster, 5 * users, STORED))()
    with cluster.timed(size):
        cluster.call("POST", "/v1/erase", {"users": users})


def follows(cluster: Pushfleet, size: int) -> None:
    groups = cluster.names(size)
    with cluster.timed(100 * size):
        for user in cluster.names(100):
            cluster.call("POST", f"/v1/users/{user}/groups", {"groups": groups})


def pusher_events(cluster: Pushfleet, size: int) -> None:
    channels = cluster.names(1000)
    for i, channel in enumerate(channels):
        subscribe = {"event": "pusher:subscribe", "data": {"channel": channel}}
        cluster.clients.add(Client(CLIENT_PORT + i % NODES, "/app/key?protocol=7", UPGRADE, "subscription_succeeded", [subscribe]))
    cluster.clients.await_ready()
    cluster.api_port = CLIENT_PORT
    with cluster.timed(size, size):
        for _ in range(size // 10):  # the size of a batch in Pusher's SDKs
            body = json.dumps({"batch": [{"channel": channel, "name": "e", "data": cluster.data()} for channel in cluster.random.choices(channels, k=10)]})
            query = f"auth_key=key&auth_timestamp={int(time.time())}&auth_version=1.0&body_md5={hashlib.md5(body.encode()).hexdigest()}"
            signature = hmac.new(b"a secret for the benchmark", f"POST\n/apps/1/batch_events\n{query}".encode(), "sha256").hexdigest()
            cluster.call("POST", f"/apps/1/batch_events?{query}&auth_signature={signature}", body)


def webhooks(cluster: Pushfleet, size: int) -> None:
    arrived: list[int] = []

    class SlowBackEnd(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            time.sleep(0.5)
            self.send_response_only(204)
            self.end_headers()
            arrived.append(body.count(MARK.encode()))
    http.server.ThreadingHTTPServer.request_queue_size = 1024
    back_end = http.server.ThreadingHTTPServer(("127.0.0.1", BACK_END_PORT), SlowBackEnd)
    threading.Thread(target=back_end.serve_forever, daemon=True).start()
    clients = connect(cluster, size // 5).values()
    time.sleep(2)  # for the events about the logins
    with cluster.timed(size):
        for client in [*clients] * 5:
            client.send({"type": "up", "data": cluster.data()})
        until("the back end has all messages", lambda: sum(arrived) >= size)
    back_end.shutdown()
    back_end.server_close()


def pushctl(cluster: Pushfleet, size: int, arguments: Callable[[str], list[str]]) -> None:
    users = list(connect(cluster, size))
    with cluster.timed(20):
        for user in users[:20]:
            subprocess.run([cluster.programs / "pushctl", "--node", f"{cluster.folder}/0.sock", *arguments(user)], check=True, stdout=subprocess.DEVNULL)


@dataclass
class Row:
    name: str
    size: int  # the usual one
    task: Callable[..., None]
    peer: bool = False  # Centrifugo has the feature
    like: str = ""  # the row that it should not cost more than
    flags: list[str] = field(default_factory=list)  # of the nodes


GO: list[object] = [HERE.parents[2] / "bin/bench-publisher"]
JAVASCRIPT: list[object] = ["node", HERE / "publisher.mjs"]
ROWS = [
    Row("Batch, per message", 10_000, partial(batches, fields={}), peer=True),
    Row("Go library", 10_000, partial(library, command=GO, fields={}), like="Batch, per message"),
    Row("JavaScript library", 10_000, partial(library, command=JAVASCRIPT, fields={}), like="Batch, per message"),
    Row("Stored batch, per message", 3_000, partial(batches, fields=STORED)),
    Row("Go library, stored", 3_000, partial(library, command=GO, fields=STORED), like="Stored batch, per message"),
    Row("JavaScript library, stored", 3_000, partial(library, command=JAVASCRIPT, fields=STORED), like="Stored batch, per message"),
    Row("One call per message", 500, calls, peer=True),
    Row("Pusher API, per event", 2_000, pusher_events, flags=["--auth", "pusher", "--api-on-client-port", "--app", "shop", "--pusher-apps", "pusher.toml"]),
    Row("Multicast, per user", 500, multicast, peer=True),
    Row("Group, per WebSocket", 300, partial(group_deliveries, transport="ws"), peer=True),
    Row("Group, per `EventSource`", 300, partial(group_deliveries, transport="sse")),
    Row("Group, per HTTP stream", 300, partial(group_deliveries, transport="stream")),
    Row("Group, per long poll", 200, partial(group_deliveries, transport="poll")),
    Row("Stored message of 64 KB", 30, large_stored),
    Row("Job, per user", 100_000, partial(job, fields={})),
    Row("Stored job, per user", 5_000, partial(job, fields=STORED)),
    Row("`up` to a back end that takes 0.5 s", 2_000, webhooks, flags=["--events-url", f"http://127.0.0.1:{BACK_END_PORT}/", "--events-secret-file", "events-secret", "--knob", "events.requests_max=32"]),
    Row("Resuming on another node", 500, resumes, peer=True),
    Row("Filling a presence room, per member", 90, presence_crowd, peer=True),
    Row("A room's whole member list", 90, member_list, peer=True),
    Row("A page of 100 members", 500, member_pages),
    Row("Online query", 500, partial(online_queries, each=1, count=2000), peer=True),
    Row("Online query for 100 users", 500, partial(online_queries, each=100, count=300), peer=True),
    Row("The newest 30 messages of a room", 2_000, newest_pages, peer=True),
    Row("History of 20 messages", 2_000, partial(histories, with_position=False), peer=True),
    Row("History of 20 messages, with a position", 2_000, partial(histories, with_position=True), peer=True),
    Row("Lookup of a message", 5_000, partial(per_message, fields={}, request=lambda m: ("GET", "/v1/messages/" + m["id"]))),
    Row("Deleting a stored message", 2_000, partial(per_message, fields=STORED, request=lambda m: ("POST", "/v1/delete", {"user": m["user"], "id": m["id"]}))),
    Row("Editing a stored message", 2_000, partial(per_message, fields=STORED, request=lambda m: ("POST", "/v1/send", {"user": m["user"], "id": m["id"], "replace": True, "data": m["data"]}))),
    Row("Erasure, per user", 100, erasure),
    Row("Removing a member", 500, partial(per_member, path="/v1/groups/{group}/members/{user}")),
    Row("Revoking a user's tokens", 500, partial(per_member, path="/v1/users/{user}/tokens")),
    Row("Following, per group", 25, follows),
    Row("`pushctl top`", 500, partial(pushctl, arguments=lambda _: ["top", "-o", "json"])),
    Row("`pushctl user`", 500, partial(pushctl, arguments=lambda user: ["user", user])),
]
