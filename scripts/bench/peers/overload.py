"""Three confined servers, and the measurement of one workload at rising rates."""
import contextlib, math, re, statistics, subprocess, threading, time
import servers
from bench_lib import dial, post
from confine import Group
from crowd import Crowd, pong
from offer import DEADLINE, USERS, Publishes, Reconnects

QUIET = b"quiet:user"  # of another application


class Confined:
    """Runs each process of a server in a control group of its own."""

    def __init__(self, name, program, work, workload, options):
        super().__init__(name, program, work)
        self.workload, self.options, self.groups = workload, options, []

    def spawn(self, *args):
        self.groups.append(Group(len(self.groups), self.options.memory << 20))
        super().spawn(*args, preexec_fn=self.groups[-1].enter)

    def stop(self):
        super().stop()
        while self.groups: self.groups.pop().remove()

    def resident(self):
        """The highest resident memory of any process so far, in MiB."""
        if any(p.poll() is not None for p in self.processes): raise OSError("a node has exited")
        return max(int(re.search(r"VmHWM:\s*(\d+)", open("/proc/%d/status" % p.pid).read())[1]) for p in self.processes) >> 10


class Pushd(Confined, servers.Pushd):
    def node(self, n, *flags):
        self.secure = self.port + 6
        if self.workload == "stored":  # a full inbox costs more, so the inboxes must fill before the first measurement
            flags += "--inbox", "3", "--knob", "inbox.messages_max=10", "--fleet-replica", "127.0.0.1:%d" % (self.port + 12 + n)
        if self.workload == "tls" and n == 1:
            flags += "--listen-tls", "127.0.0.1:%d" % self.secure, "--tls-cert", self.work + "/cert.pem", "--tls-key", self.work + "/key.pem"
        # The cost of recording a slowdown is fixed, and would take much of a small quota.
        flags += "--knob", "recorder.trigger_sched=0s", "--knob", "recorder.trigger_wait=0s"
        super().node(n, "--app", "quiet", *flags)

    def apis(self):
        return [self.api + 4 * n for n in range(3)]

    def gateways(self):
        return [self.port + 4 * n for n in range(3)]

    def publisher(self, port):
        return dial(port)

    def request(self, user, data):
        return post(b"/v1/send", b'{"user":"%s","data":%s%s}' % (user, data, b',"class":"stored"' * (self.workload == "stored")))

    def outcome(self, response):
        if response[9:12] in (b"429", b"503"): return "refused"
        return "ok" if b'"delivered":1' in response or b'"stored":1' in response else "failed"

    def lost(self):
        """Records that links have dropped because they took another node for dead."""
        return sum(link.get("lost", 0) for n in range(3) for link in self.links(n))

    def problems(self):
        """The codes of the problems that say that the node is overloaded."""
        return " ".join(p["code"] for p in self.stats(1).get("problems", []) if "overloaded" in p["message"]) or None

    def inspect(self):
        """The seconds that pushctl needs for a node's statistics, or None if it fails."""
        begin = time.monotonic()
        done = subprocess.run([f"{self.options.bin}/pushctl", "--node", self.dir + "/1/admin.sock", "stats"], env={"HOME": self.dir}, capture_output=True)
        return None if done.returncode else time.monotonic() - begin


class Nats(Confined, servers.Nats):
    """The PONG after a message serves as its response, although it does not confirm a delivery."""

    def apis(self):
        return [self.port + n for n in range(3)]

    gateways = apis

    def publisher(self, port):
        self.api = port
        return self.stream()

    def request(self, user, data):
        return self.line(user, data) + b"PING\r\n"

    def outcome(self, response):
        return "ok" if b"PONG" in response else None

    def lost(self):
        return None

    inspect = problems = lost


def p99(values):
    return sorted(values)[math.ceil(len(values) * 0.99) - 1] if values else None


def probe(server, s):
    """Publishes one message that the crowds do not count. Returns its latency in ms, or infinity if it fails."""
    begin, outcome = time.monotonic(), None
    s.sendall(server.request(QUIET, b"1"))
    while not outcome:
        response = s.recv(4096)
        outcome = server.outcome(response) if response else "failed"
    return (time.monotonic() - begin) * 1e3 if outcome == "ok" else math.inf


def listen(s):
    """Reads as the quiet application's client, and answers pings."""
    with contextlib.suppress(OSError):
        while b := s.recv(4096): pong(s, b)


class Quiet(threading.Thread):
    """Another back end, which publishes up to ten messages a second until stop."""

    def __init__(self, server):
        super().__init__(daemon=True)
        self.server, self.s, self.done, self.delays = server, server.publisher(server.apis()[1]), threading.Event(), []
        self.s.settimeout(30)
        self.start()

    def run(self):
        while not self.done.wait(0.1): self.delays.append(probe(self.server, self.s))

    def stop(self):
        self.done.set()
        self.join()


PEAK_MAX = 10  # seconds
SETTLE = 8
NORMAL = 250  # ms; a message passes up to five processes, and each may have to wait for its quota


def step(server, load, crowds, rate, seconds):
    """Offers one rate. The throughput is counted after SETTLE seconds, when the queues have their final length."""
    load.offer(SETTLE, rate)
    load.outcomes.clear()
    for crowd in crowds: crowd.probes.value = 0
    quiet, row = Quiet(server), {"offered": rate}
    inspector = threading.Thread(target=lambda: row.update(pushctl=server.inspect()))
    inspector.start()
    begin, spent = time.monotonic(), time.thread_time()
    unsent = load.offer(seconds, rate)
    end = time.monotonic()
    seconds, refused = end - begin, load.outcomes["refused"]
    delays = load.outcomes["ok"] if server.workload == "tls" else [d for c in crowds for d in c.delays[:c.probes.value]]
    arrived = sum(c.probes.value for c in crowds) or len(delays)  # a crowd keeps only its latest delays
    timely = sum(d < DEADLINE * 1e3 for d in delays) / max(1, len(delays))
    row.update(useful=arrived * timely / seconds, p99=p99(delays), refused=len(refused) / seconds, refused_p99=p99(refused),
               refused_p50=statistics.median(refused) if refused else None,
               failed=len(load.outcomes["failed"]) / seconds, unsent=unsent / seconds, generator=(time.thread_time() - spent) / seconds)
    quiet.done.set()
    row.update(problems=server.problems())
    load.finish()
    quiet.stop()
    servers.until("normal latency", lambda: all(probe(server, quiet.s) < NORMAL for _ in range(3)))
    row.update(recovery=time.monotonic() - end, quiet=p99([d for d in quiet.delays if d < math.inf]), quiet_failed=quiet.delays.count(math.inf))
    inspector.join()
    return dict(row, resident=server.resident(), lost=server.lost())


def peak(load, at_once, seconds):
    """The rate that the servers sustain with enough clients to keep them busy."""
    load.offer(2, at_once=at_once)
    load.outcomes.clear()
    load.offer(seconds, at_once=at_once)
    rate = len(load.outcomes["ok"]) / seconds
    load.finish()
    if not rate: raise OSError("no operation succeeded")
    return rate


def measure(server, options):
    """Yields a row for each multiple of the peak rate."""
    crowds = []
    try:
        server.start("fleet")
        for n, server.clients in enumerate(server.gateways()):
            servers.until("a node to listen", lambda: dial(server.clients))
            crowds.append(Crowd(server, n * USERS // 3, USERS // 3))
        receiver = dial(server.clients)
        receiver.sendall(server.greet(QUIET, None)[0])
        threading.Thread(target=listen, args=(receiver,), daemon=True).start()
        for port in server.apis(): servers.until("a first message", lambda: probe(server, server.publisher(port)) < math.inf)
        load, at_once = (Reconnects(server), 60) if server.workload == "tls" else (Publishes(server, options.pool), int(7500 * options.cores))
        time.sleep(1)
        for group in server.groups: group.limit(options.cores)
        before = peak(load, at_once, min(options.window, PEAK_MAX))
        for times in options.times:
            row = step(server, load, crowds, times * before, options.window)
            after = peak(load, at_once, min(options.window, PEAK_MAX))
            yield dict(row, times=times, peak=(before + after) / 2)  # the speed of a shared machine drifts
            before = after
    finally:
        for crowd in crowds: crowd.stop()
        server.stop()
