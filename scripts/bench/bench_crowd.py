"""The part of scripts/bench/fleet.sh with very many clients. Arguments: rounds, and the processes of each kind of server."""
import multiprocessing, sys
from bench_lib import *

USERS, EACH, CROWD, BATCH = 10_000, 5, 30_000, 500


def until(s, end, times=1):
    text = b""
    while text.count(end) < times:
        more = s.recv(1 << 20)
        if not more: raise OSError("a server closed the connection: %r" % text[-300:])
        text += more
    return text


class Pushd:
    name, port, ready = "pushd", 17500, b"hello"

    def member(self, who): return b"GET /connect?user=%s&group=all HTTP/1.1\r\nHost: x\r\n\r\n" % who
    def back(self, who): return b"GET /connect?user=%s HTTP/1.1\r\nHost: x\r\n\r\n" % who
    def broadcast(self): asked(dial(17511), post(b"/v1/broadcast", b'{"group":"all","data":%s}' % data))

    def store(self, users):
        s = dial(17511)
        s.sendall(post(b"/v1/publish", b"".join(b'{"user":"%s","class":"stored","data":%s}\n' % (u, data) for u in users)))
        return b'"stored":%d,' % len(users) in until(s, b'"done"')


class Nats:
    name, port, ready, hello = "NATS cluster with JetStream", 17530, b"PONG", b'CONNECT {"verbose":false,"headers":true}\r\n'

    def pub(self, subject, reply, body): return b"PUB %s %s %d\r\n%s\r\n" % (subject, reply, len(body), body)
    def member(self, _): return self.hello + b"SUB all 1\r\nPING\r\n"
    def broadcast(self): self.ask(self.pub(b"all", b"", data) + b"PING\r\n", b"PONG")

    def back(self, who):
        return self.hello + b"SUB %s 1\r\n" % who + self.pub(b"$JS.API.DIRECT.GET.S", who, b'{"next_by_subj":"s.%s","seq":1,"batch":64}' % who) + b"PING\r\n"

    def ask(self, text, end, times=1):
        s = dial(self.port + 1)
        s.settimeout(10)
        s.sendall(self.hello + b"SUB answer 1\r\n" + text)
        return until(s, end, times)

    def store(self, users):
        if len(users) == 1:
            self.ask(self.pub(b"$JS.API.STREAM.CREATE.S", b"answer",
                b'{"name":"S","subjects":["s.*"],"num_replicas":3,"max_msgs_per_subject":100,"allow_direct":true}'), b"MSG")
        return b"error" not in self.ask(b"".join(self.pub(b"s." + u, b"answer", data) for u in users), b'"seq"', len(users))


class Shaped(Nats):
    """See pushd/store/engine/baseline."""
    name, port = "JetStream with TLS, readers and its publisher", 17560

    def store(self, users):
        s = dial(17581)
        s.sendall(b"".join(b"s.%s %s\n" % (u, data) for u in users))
        return b"error" not in until(s, b"\n", len(users))


class Centrifugo:
    name, port, ready = "Centrifugo and Redis: one copy, in memory", 17550, b'"subscribe"'

    def join(self, how): return post(b"/connection/sse", b'{"id":1,"connect":{}}\n{"id":2,"subscribe":{%s}}' % how)
    def member(self, _): return self.join(b'"channel":"all"')
    def back(self, who): return self.join(b'"channel":"kept:%s","recover":true' % who)
    def broadcast(self): asked(dial(17551), post(b"/api/publish", b'{"channel":"all","data":%s}' % data))

    def store(self, users):
        s = dial(17551)
        s.sendall(post(b"/api/batch", b'{"parallel":true,"commands":[%s]}' % b",".join(b'{"publish":{"channel":"kept:%s","data":%s}}' % (u, data) for u in users)))
        return b"error" not in until(s, b"]}")


def clients(port, requests, ready, counts, k):
    """Those of one server, in a process of their own: 300 at a time connect, and all count."""
    watch, conns = select.epoll(), {}
    while True:
        while requests and len(conns) - counts[k] < 300:
            s = dial(port)
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, bytes([1, 0, 0, 0, 0, 0, 0, 0]))
            s.sendall(requests.pop())
            conns[s.fileno()] = s
            watch.register(s, select.EPOLLIN)
        for fd, _ in watch.poll():
            text = conns[fd].recv(65536)
            counts[k] += ready in text
            counts[3 + k] += text.count(b"@")


class Crowd:
    def __init__(self, server, requests):
        fork = multiprocessing.get_context("fork")
        self.size, self.counts = len(requests), fork.RawArray("l", 6)
        self.all = [fork.Process(target=clients, args=(server.port + 1 + k, requests[k::3], server.ready, self.counts, k), daemon=True) for k in range(3)]

    def come(self, each):
        for p in self.all: p.start()
        self.have(each)

    def have(self, each):
        end = time.monotonic() + 120
        while sum(self.counts[:3]) < self.size or sum(self.counts[3:]) < each * self.size:
            if time.monotonic() > end: sys.exit("bench-fleet: timed out; clients and messages by server: %s" % self.counts[:])
            time.sleep(0.002)

    def leave(self):
        for p in self.all: p.kill()
        time.sleep(5)


def stores(server):
    try: return server.store([b"nobody"])
    except OSError: return False


servers = {kind(): pids.split() for kind, pids in zip((Pushd, Nats, Shaped, Centrifugo), sys.argv[2:]) if pids}
took = {server: ([], [], []) for server in servers}
for turn, server in enumerate(turns(servers, int(sys.argv[1]))):
    def timed(column, things, times, do):
        used, begin = cpu(servers[server]), time.monotonic()
        do()
        took[server][column].append(((time.monotonic() - begin) / times, (cpu(servers[server]) - used) / things / times * 1e6))

    print("bench-fleet:", server.name, file=sys.stderr)
    if not any(stores(server) or time.sleep(1) for _ in range(30)): sys.exit("bench-fleet: the server did not store a message within 30 s")
    users = [b"t%du%d" % (turn, i) for i in range(USERS)]
    timed(0, USERS * EACH, 1, lambda: all(server.store(users[i % USERS:][:BATCH]) for i in range(0, USERS * EACH, BATCH)) or sys.exit("bench-fleet: a batch of messages was not stored"))
    crowd = Crowd(server, [server.back(u) for u in users])
    timed(1, USERS, 1, lambda: crowd.come(EACH))
    crowd.leave()
    crowd = Crowd(server, [server.member(user(i)) for i in range(CROWD)])
    crowd.come(0)
    time.sleep(5)
    timed(2, CROWD, 10, lambda: [(server.broadcast(), crowd.have(i + 1)) for i in range(10)])
    crowd.leave()

print("Time, and CPU of all servers for each message or user; medians.\n")
print("| | 50,000 are stored, 500 at a time | 10,000 come for 5 each | a message to 30,000 |\n|---|--:|--:|--:|")
for server, columns in took.items():
    print("| %s | %s |" % (server.name, " | ".join("%.2f s, %.0f µs" % tuple(map(statistics.median, zip(*c))) for c in columns)))

print("\nThe CPU time of pushd divided by that of the other system in the same round; median (lowest, highest).\n")
print("| | stored | fetched | a message to 30,000 |\n|---|--:|--:|--:|")
ours, *others = took
for server in others:
    ratios = ([a / b for (_, a), (_, b) in zip(mine, theirs)] for mine, theirs in zip(took[ours], took[server]))
    print("| %s | %s |" % (server.name, " | ".join(map(middle, ratios))))
