"""The measurements. Each takes a server, its crowd and the options, and returns one figure."""
import argparse, collections, math, socket, threading, time
from bench_lib import cpu, data, drain
from crowd import Crowd, arrive
from servers import Server, until

RATE, GROUP, PROBED = 1000, b"all", 20


def used(server):
    return cpu([p.pid for p in server.processes])


def members(scene, options):
    return min({"hot": 1000, "tls": 1000, "fleet": 3000}.get(scene, options.conns), options.conns)


def user(i, crowd):
    return b"u-%d" % (i * 7919 % crowd.size)


def ask(server, s, requests):
    """Sends requests in one write, and waits for the head of each response."""
    s.settimeout(60)
    s.sendall(b"".join(requests))
    seen = b""
    while server.answers and seen.count(b"HTTP/1.1 20") < len(requests):
        more = s.recv(1 << 16)
        seen += more
        if not more or b"HTTP/1.1 4" in seen or b"HTTP/1.1 5" in seen: raise OSError("a message was refused: %r" % seen[-300:])


def paced(count):
    begin = time.monotonic()
    for i in range(count):
        time.sleep(max(0, begin + i / RATE - time.monotonic()))
        yield i


def cost(server, crowd, deliveries, per, publish):
    """CPU-seconds of the server per so many deliveries, all of which must arrive."""
    crowd.got.value, before = 0, used(server)
    publish()
    arrive(crowd.got, deliveries)
    time.sleep(0.05)  # for work that follows the last write, and for duplicates
    arrive(crowd.got, deliveries)
    return (used(server) - before) / deliveries * per


def accept(server, _, options):
    before = used(server)
    crowd = Crowd(server, 0, options.conns)
    after = used(server)
    crowd.stop()
    server.stop()  # every round meets an empty server
    server.start(server.scene)
    return (after - before) / options.conns * 1e4


def stream(server, crowd, options):
    count = int(options.window * RATE)
    return cost(server, crowd, count, 1e4, lambda: [crowd.stream.sendall(server.line(user(i, crowd), data)) for i in paced(count)])


def stream_full(server, crowd, options):
    size, ahead = 500, 8  # a limit on the batches under way keeps servers from dropping messages
    batches = [b"".join(server.line(user(size * b + i, crowd), data) for i in range(size)) for b in range(math.ceil(options.window * 100))]

    def publish():
        for b, batch in enumerate(batches):
            until("messages to arrive", lambda: crowd.got.value >= (b - ahead) * size, pause=0.001)
            crowd.stream.sendall(batch)

    return cost(server, crowd, size * len(batches), 1e4, publish)


def calls(server, crowd, options):
    count, tls = int(options.window * RATE), server.scene == "tls"
    conns = [server.caller(tls) for _ in range(4)]
    head = b"\r\nAuthorization: Bearer %s\r\n" % options.token if tls else b"\r\n"
    request = lambda i: server.call(user(i, crowd), data).replace(b"\r\n", head, 1)
    return cost(server, crowd, count, 1e4, lambda: [ask(server, conns[i % 4], [request(i)]) for i in paced(count)])


def pipelined(server, crowd, options):
    s = server.caller()
    batches = [[server.call(user(64 * b + i, crowd), data) for i in range(64)] for b in range(math.ceil(options.window * 300))]
    return cost(server, crowd, 64 * len(batches), 1e4, lambda: [ask(server, s, batch) for batch in batches])


def casts(server, crowd, s, count):
    """Broadcasts, each after the previous one has arrived, so that no server can combine them."""
    for i in range(count):
        ask(server, s, [server.cast(GROUP, data)])
        arrive(crowd.got, (i + 1) * crowd.size)


def broadcast(server, crowd, options):
    s, count = server.caller(), math.ceil(options.window * 8)
    return cost(server, crowd, count * crowd.size, 1e6, lambda: casts(server, crowd, s, count))


def stamped() -> bytes:
    return (b'"^%d^' % time.monotonic_ns()).ljust(199, b"x") + b'"'


def p99(server, crowd, options):
    probed, done, failed = Crowd(server, crowd.size, PROBED), threading.Event(), []
    streams = hasattr(server, "stream")
    s, sent = crowd.stream if streams else server.caller(), 0
    if not streams: threading.Thread(target=drain, args=(s,), daemon=True).start()

    def cast():
        try:
            casts(server, crowd, server.caller(), math.ceil(options.window * 8))
        except OSError as e:
            failed.append(e)
        done.set()

    try:
        crowd.got.value = 0
        threading.Thread(target=cast, daemon=True).start()
        for i in paced(len(probed.delays)):
            to = b"u-%d" % (crowd.size + i % PROBED)
            s.sendall((server.line if streams else server.call)(to, stamped()))  # without waiting for an answer
            sent += 1
            if done.is_set(): break
        done.wait()
        if failed: raise failed[0]
        arrive(probed.probes, sent)
        return sorted(probed.delays[:sent])[math.ceil(sent * 0.99) - 1]
    finally:
        if not streams: s.shutdown(socket.SHUT_WR)
        probed.stop()


def latency(server: Server, crowd: Crowd, options: argparse.Namespace) -> float:
    """The p99 delay of a steady stream, in ms."""
    probed = Crowd(server, crowd.size, PROBED)
    count = min(int(options.window * RATE), len(probed.delays))
    try:
        time.sleep(0.5)  # a NATS cluster does not confirm that all its servers know a subscription
        for i in paced(count):
            crowd.stream.sendall(server.line(b"u-%d" % (crowd.size + i % PROBED), stamped()))
        arrive(probed.probes, count)
        return sorted(probed.delays[:count])[math.ceil(count * 0.99) - 1]
    finally:
        probed.stop()


def hot(server, crowd, options):
    s, count = server.caller(), math.ceil(options.window * RATE / 4)

    def publish():  # all messages that are due go out together, so a slow server gets the same rate
        begin, sent = time.monotonic(), 0
        while sent < count:
            time.sleep(max(0, begin + sent / RATE - time.monotonic()))
            due = min(count - sent, max(1, int((time.monotonic() - begin) * RATE) + 1 - sent))
            ask(server, s, [server.cast(GROUP, data)] * due)
            sent += due

    return cost(server, crowd, count * crowd.size, 1e6, publish)


def gather(server, options):
    """Connects the clients of the server's scene."""
    if server.scene == "empty": return None
    size = members(server.scene, options)
    crowd = Crowd(server, 0, size, GROUP if server.scene in ("all", "hot") else None)
    crowd.size = size
    if hasattr(server, "stream"): crowd.stream = server.stream()
    if server.scene == "fleet":
        def routed():
            crowd.got.value = 0
            crowd.stream.sendall(b"".join(server.line(b"u-%d" % i, data) for i in range(size)))
            time.sleep(1)
            return crowd.got.value == size
        until("every user to be reachable from another node", routed)
    return crowd


# Rows of one scene share their servers and clients.
Row = collections.namedtuple("Row", "scene measure title unit")
MESSAGES, DELIVERIES = "CPU-s per 10,000 messages", "CPU-s per million deliveries"
ROWS = {
    "stream": Row("users", stream, "Publish stream, 1,000/s", MESSAGES),
    "stream-full": Row("users", stream_full, "Publish stream, full rate", MESSAGES),
    "post": Row("users", calls, "POST, 1,000/s", MESSAGES),
    "pipelined": Row("users", pipelined, "POST, full rate, pipelined", MESSAGES),
    "tls": Row("tls", calls, "POST with TLS and a token, 1,000/s", MESSAGES),
    "broadcast": Row("all", broadcast, "Broadcast", DELIVERIES),
    "p99": Row("all", p99, "Unicast p99 during broadcasts", "ms"),
    "accept": Row("empty", accept, "Accepting WebSockets", "CPU-s per 10,000"),
    "hot": Row("hot", hot, "Hot group, 1,000/s", DELIVERIES),
    "fleet": Row("fleet", stream, "Three nodes, 1,000/s", MESSAGES),
    "fleet-p99": Row("fleet", latency, "Three nodes, 1,000/s, p99 latency", "ms"),
    "fleet-full": Row("fleet", stream_full, "Three nodes, full rate", MESSAGES),
}
