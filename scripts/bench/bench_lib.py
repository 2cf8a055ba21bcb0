"""What the benchmarks in this folder share: users who count their messages, back
ends that send each at its time, and what servers take of processor and memory."""
import glob, select, socket, ssl, statistics, sys, threading, time

data, got, came = b'"@' + b"x" * 197 + b'"', 0, 0
poll, subscribers = select.epoll(), {}


def dial(port):
    s = socket.create_connection(("127.0.0.1", port))
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return s


def user(i):
    return b"u%04d" % i


def connect(i):
    """The request of a user."""
    return b"GET /connect?user=%s HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n" % user(i)


def subscribe(s, request):
    s.sendall(request)
    s.recv(4096)
    s.setblocking(False)
    subscribers[s.fileno()] = s
    poll.register(s, select.EPOLLIN)


def receive():
    global got, came
    while True:
        for fd, _ in poll.poll():
            try:
                b = subscribers[fd].recv(65536)
            except (BlockingIOError, ssl.SSLWantReadError):  # less than a record
                continue
            except OSError:
                b = b""
            got, came = got + b.count(b"@"), time.monotonic()
            if not b:
                poll.unregister(fd)


def post(path, body):
    return b"POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (path, len(body), body)


def line(i):
    return b'{"user":"%s","data":%s}\n' % (user(i), data)


def asked(s, request):
    """Sends a request and waits for its answer."""
    s.sendall(request)
    answer = s.recv(4096)
    if not answer.startswith(b"HTTP/1.1 20"):
        raise OSError("a server refused a message: %r" % answer)


def nginx(s, i):
    asked(s, post(b"/send?user=" + user(i), data))


def stream(s, i):
    s.sendall(b"%x\r\n%s\r\n" % (len(line(i)), line(i)))


def open_stream(port):
    s = dial(port)
    s.sendall(b"POST /v1/publish?live=1 HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n")
    threading.Thread(target=drain, args=(s,), daemon=True).start()
    return s


def drain(s):
    while s.recv(65536):
        pass


def family(pids):
    """Processes and their workers."""
    return [q for p in pids for q in [p] + open("/proc/%s/task/%s/children" % (p, p)).read().split()]


def cpu(pids):
    return sum(int(open(f).read().split()[0]) for p in family(pids) for f in glob.glob("/proc/%s/task/*/schedstat" % p)) / 1e9


class Arm:
    """A server: its processes, how so many messages are sent, and by which connections."""

    def __init__(self, pids, send, conns, each=1):
        self.pids, self.send, self.conns, self.each, self.cost = pids, send, conns, each, []

    def publish(self, begin, count, rate, users, k):
        """One connection's share of the messages, each at its time."""
        for i in range(k * self.each, count, len(self.conns) * self.each):
            time.sleep(max(0, begin + i / rate - time.monotonic()))
            self.send(self.conns[k], i * 37 % users)


def turns(arms, rounds):
    """Names of arms, round by round, begun at another one each time."""
    order = list(arms)
    for r in range(rounds):
        yield from order[r % len(order):] + order[:r % len(order)]


def measure(arms, rounds, window, rate, users):
    """Has each arm send in every round and notes CPU-seconds for 10,000 messages."""
    threading.Thread(target=receive, daemon=True).start()
    for name in turns(arms, rounds):
        a = arms[name]
        time.sleep(0.3)
        had, used, begin, count = got, cpu(a.pids), time.monotonic(), int(window * rate)
        threads = [threading.Thread(target=a.publish, args=(begin, count, rate, users, k)) for k in range(len(a.conns))]
        for t in threads: t.start()
        for t in threads: t.join()
        time.sleep(0.2)
        n = got - had
        if n != count:
            print("%s: %d of %d messages arrived" % (str(name), n, count), file=sys.stderr)
        a.cost.append((cpu(a.pids) - used) / max(n, 1) * 1e4)


def middle(values, form="%.2f (%.2f–%.2f)"):
    return form % (statistics.median(values), min(values), max(values))


def times(a, b):
    """How much more a costs than b in the same rounds."""
    return "%.2f" % statistics.median(x / y for x, y in zip(a, b))
