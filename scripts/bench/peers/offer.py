"""Load that arrives at a fixed rate, however slowly the server responds."""
import collections, select, socket, ssl, time

DEADLINE = 3  # seconds after which a result is of no use
USERS = 300
IP_BIND_ADDRESS_NO_PORT = 24


def stamped():
    """200 B of data, from which a Crowd reads the latency."""
    return (b'"^%d^' % time.monotonic_ns()).ljust(199, b"x") + b'"'


class Load:
    """A subclass has begin, which starts an operation, and advance, which continues one whose socket is readable."""

    def __init__(self):
        self.poll, self.running, self.started = select.epoll(), {}, 0
        self.outcomes = collections.defaultdict(list)  # latencies in ms

    def offer(self, seconds, rate=None, at_once=None):
        """Starts operations at a rate, or keeps a number of them running. Returns how many could not be started."""
        begin, offered, unsent = time.monotonic(), 0, 0
        while (elapsed := time.monotonic() - begin) < seconds:
            due = int(elapsed * rate) - offered if rate else at_once - len(self.running)
            offered += due
            while due > 0 and time.monotonic() - begin < elapsed + 0.05 and self.begin():  # responses must be read too
                due -= 1
                self.started += 1
            unsent += due
            self.turn()
        return unsent

    def turn(self):
        time.sleep(0.004)
        for fd, _ in self.poll.poll(0): self.advance(fd)

    def finish(self):
        deadline = time.monotonic() + 30
        while self.running and time.monotonic() < deadline: self.turn()
        if self.running: raise OSError("%d requests got no response within 30 s" % len(self.running))

    def end(self, fd, outcome):
        s, began = self.running.pop(fd)
        self.outcomes[outcome].append((time.monotonic() - began) * 1e3)
        return s


class Publishes(Load):
    """Back ends with a pool of connections to each node, and one request at a time on a connection."""

    def __init__(self, server, pool):
        super().__init__()
        self.server, self.pools, self.pool_of = server, [], {}
        for port in server.apis():
            self.pools.append([])
            for i in range(pool):
                s = server.publisher(port)
                self.pool_of[s.fileno()] = self.pools[-1]
                self.poll.register(s, select.EPOLLIN | select.EPOLLET)
                self.send(s, i)  # a node soon closes a connection without a first request
                if i % 500 == 0: self.finish()

    def begin(self):
        pool = self.pools[self.started % len(self.pools)] or max(self.pools, key=len)
        if not pool: return False
        self.send(pool.pop(), self.started // len(self.pools))
        return True

    def send(self, s, i):
        s.sendall(self.server.request(b"u-%d" % (i * 7919 % USERS), stamped()))
        self.running[s.fileno()] = s, time.monotonic()

    def advance(self, fd):
        if fd not in self.running: return
        response = self.running[fd][0].recv(4096)
        if not response: raise OSError("a node closed a publisher's connection")
        outcome = self.server.outcome(response)
        if outcome: self.pool_of[fd].append(self.end(fd, outcome))


class Reconnects(Load):
    """Clients that log in to one node with a full TLS handshake, and give up at the DEADLINE."""

    def __init__(self, server):
        super().__init__()
        self.server, self.greeted = server, set()
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE  # saves the generator's CPU time
        self.context.set_ecdh_curve("prime256v1")  # the machine's OpenSSL configuration may prefer a costly curve

    def begin(self):
        s = socket.socket()
        s.setblocking(False)
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        s.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        s.bind(("127.0.%d.%d" % (1 + self.started % 199, 1 + self.started % 200), 0))  # a node takes a few addresses for scanners
        s.connect_ex(("127.0.0.1", self.server.secure))
        try:
            s.getpeername()
        except OSError:  # the accept queue is full
            s.close()
            return False
        s = self.context.wrap_socket(s, do_handshake_on_connect=False)
        self.running[s.fileno()] = s, time.monotonic()
        self.poll.register(s, select.EPOLLIN)
        self.advance(s.fileno())
        return True

    def advance(self, fd):
        s = self.running[fd][0]
        try:
            if fd not in self.greeted:
                s.do_handshake()
                s.sendall(self.server.greet(b"r-%d" % fd, None)[0])
                self.greeted.add(fd)
            self.close(fd, "ok" if s.recv(4096).startswith(b"HTTP/1.1 101") else "refused")
        except ssl.SSLWantReadError:
            pass
        except OSError:
            self.close(fd, "refused")

    def close(self, fd, outcome):
        self.greeted.discard(fd)
        self.end(fd, outcome).close()

    def turn(self):
        super().turn()
        while self.running:
            fd, (_, began) = next(iter(self.running.items()))
            if time.monotonic() - began < DEADLINE: break
            self.close(fd, "failed")
