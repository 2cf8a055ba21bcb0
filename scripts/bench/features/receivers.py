"""Clients that count the messages which they receive."""
import json
import selectors
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

MARK = "~"  # begins the data of each message
PATIENCE = 120
UPGRADE = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"


def until(what: str, holds: Callable[[], Any]) -> None:
    end = time.monotonic() + PATIENCE
    while True:
        try:
            if holds():
                return
        except OSError:  # a server is starting
            pass
        if time.monotonic() > end:
            sys.exit(f"waited in vain until {what}")
        time.sleep(0.002)


class Client:
    """Sends the commands once the server has upgraded it to a WebSocket, and is ready when it has read a text."""

    def __init__(self, port: int, path: str, headers: str, ready: str, commands: list[object]) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.path, self.headers, self.ready, self.commands = path, headers, ready.encode(), commands
        self.greeting = b""
        self.request(path)

    def request(self, path: str) -> None:
        self.socket.sendall(f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{self.headers}\r\n".encode())

    def send(self, command: object) -> None:
        text = json.dumps(command).encode()
        head = struct.pack("BB", 0x81, 0x80 | len(text)) if len(text) < 126 else struct.pack("!BBH", 0x81, 0xFE, len(text))
        self.socket.sendall(head + bytes(4) + text)  # with a mask of zeros

    def take(self, text: bytes) -> bool:
        """Reports whether the text has made the client ready."""
        if self.ready in self.greeting:
            return False
        self.greeting += text
        while self.commands:
            self.send(self.commands.pop(0))
        return self.ready in self.greeting


class Poll(Client):
    def __init__(self, port: int, path: str) -> None:
        self.response, self.last, self.groups = b"", "", {"": ""}
        super().__init__(port, path + "&poll=30&gpos=@", "", '"hello"', [])

    def take(self, text: bytes) -> bool:
        self.response += text
        if self.response.endswith(b"\r\n0\r\n\r\n"):
            for frame in (json.loads(line) for line in self.response.splitlines() if line.startswith(b"{")):
                self.last = frame.get("pos", self.last)
                if "gpos" in frame:
                    self.groups[frame.get("group", "")] = frame["gpos"]
            self.response = b""
            positions = "&".join(f"gpos={group}@{position}" for group, position in self.groups.items())
            self.request(self.path.replace("gpos=@", f"last={self.last}&{positions}"))
        return super().take(text)


class Receivers:
    def __init__(self, stack: ExitStack) -> None:
        self.selector, self.lock = selectors.DefaultSelector(), threading.Lock()
        self.added = self.ready = self.received = 0
        self.running = True
        reader = threading.Thread(target=self.read)
        reader.start()
        stack.callback(self.close_all)
        stack.callback(reader.join)
        stack.callback(setattr, self, "running", False)

    def add(self, client: Client) -> Client:
        self.added += 1
        self.selector.register(client.socket, selectors.EVENT_READ, client)
        if self.added % 200 == 0:  # below the limits for a storm
            self.await_ready()
        return client

    def await_ready(self) -> None:
        until("the clients are connected", lambda: self.ready == self.added)

    def await_received(self, count: int) -> None:
        until(f"the clients have {count} messages", lambda: self.received >= count)

    def close(self, clients: list[Client]) -> None:
        with self.lock:
            for client in clients:
                self.selector.unregister(client.socket)
                client.socket.close()

    def close_all(self) -> None:
        self.close([key.data for key in list(self.selector.get_map().values())])

    def read(self) -> None:
        while self.running:
            events = self.selector.select(0.1)
            with self.lock:
                for client in (key.data for key, _ in events if key.data.socket.fileno() >= 0):
                    self.read_from(client)

    def read_from(self, client: Client) -> None:
        try:
            text = client.socket.recv(1 << 16)
            self.ready += client.take(text)
        except ConnectionError:  # a task that still needs the client waits in vain
            text = b""
        self.received += text.count(MARK.encode() + b"x")
        if not text:
            self.selector.unregister(client.socket)
