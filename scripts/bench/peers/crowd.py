"""Clients in a process of their own, which count their messages."""
import multiprocessing, re, select, time
from bench_lib import dial
from servers import expect

fork = multiprocessing.get_context("fork")
AT_ONCE = 100  # handshakes under way


def pong(s, received):
    if b"\x89" in received or b'"ping"' in received: s.send(b"\x8a\x80\0\0\0\0")


class Crowd:
    """Users u-FIRST and following. A message has one "@"; a probe has its send time between two "^" instead."""

    def __init__(self, server, first, count, group=None):
        self.got, self.delays = fork.RawValue("q"), fork.RawArray("d", 1 << 16)
        self.probes = fork.RawValue("q")
        ours, theirs = fork.Pipe()
        self.process = fork.Process(target=self.run, args=(server, range(first, first + count), group, theirs), daemon=True)
        self.process.start()
        theirs.close()
        try:
            ours.recv()
        except EOFError:
            raise OSError("the clients could not connect") from None

    def run(self, server, users, group, ready):
        poll, sockets = select.epoll(), {}
        for at in range(0, len(users), AT_ONCE):
            some = []
            for i in users[at:at + AT_ONCE]:
                s, (request, end) = dial(server.clients), server.greet(b"u-%d" % i, group)
                s.settimeout(60)
                s.sendall(request)
                some.append(s)
            for s in some:
                answer = expect(s, end)
                if answer.startswith(b"HTTP") and not answer.startswith(b"HTTP/1.1 101"): raise OSError("refused: %r" % answer)
                s.settimeout(None)
                sockets[s.fileno()] = s
                poll.register(s, select.EPOLLIN)
        ready.send(True)
        while True:
            for fd, _ in poll.poll():
                try:
                    b = sockets[fd].recv(1 << 16)
                    pong(sockets[fd], b)
                except OSError:
                    b = b""
                if not b: poll.unregister(fd)
                self.got.value += b.count(b"@")
                if b"^" in b:
                    for sent in re.findall(rb"\^(\d+)\^", b):
                        self.delays[self.probes.value % len(self.delays)] = (time.monotonic_ns() - int(sent)) / 1e6
                        self.probes.value += 1

    def stop(self):
        self.process.kill()
        self.process.join()


def arrive(counter, want):
    """Waits until the counter is exactly at want, for as long as it moves."""
    last, moved = counter.value, time.monotonic()
    while counter.value < want and time.monotonic() - moved < 15:
        time.sleep(0.002)
        if counter.value != last: last, moved = counter.value, time.monotonic()
    if counter.value != want: raise OSError("%d messages arrived, not %d" % (counter.value, want))
