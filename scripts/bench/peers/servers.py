"""The servers under test: how each is started, subscribed to and published to."""
import itertools, json, os, shutil, ssl, subprocess, time, urllib.request
from bench_lib import dial, open_stream, post

NCHAN = "/usr/lib/nginx/modules/ngx_nchan_module.so"
ports = itertools.count(2000, 20)  # below the clients' ports; each server gets 20


def until(what, condition, pause=0.05):
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        try:
            if condition(): return
        except OSError:
            pass
        time.sleep(pause)
    raise TimeoutError("waited a minute for " + what)


def expect(s, mark):
    """Reads up to the mark."""
    seen = b""
    while mark not in seen:
        more = s.recv(4096)
        if not more: raise OSError("connection closed after %r" % seen[:200])
        seen += more
    return seen


class Server:
    """One server, or three if the scene is "fleet". Clients of the scenes "all" and "hot" share a group."""
    rows = ()

    def __init__(self, name, program, work):
        self.name, self.program, self.work, self.processes = name, program, work, []

    def start(self, scene):
        self.scene, self.port = scene, next(ports)
        self.clients = self.api = self.port
        self.dir = "%s/%d" % (self.work, self.port)
        os.mkdir(self.dir)
        self.launch()
        until(self.name + " to listen", lambda: dial(self.clients) and dial(self.api))

    def spawn(self, *args, env={}, stdout=subprocess.DEVNULL, **more):
        env = dict(os.environ, HOME=self.dir, OPENSSL_CONF="/dev/null", DO_NOT_TRACK="1", **env)
        self.processes.append(subprocess.Popen([self.program, *map(str, args)], env=env, stdout=stdout, cwd=self.dir, **more))

    def configure(self, text):
        with open(self.dir + "/conf", "w") as f: f.write(text)
        return f.name

    def stop(self):
        for p in self.processes: p.kill()
        for p in self.processes: p.wait()
        self.processes = []

    def path(self, user, group):
        return b"/connect?user=" + (group or user)

    def greet(self, user, group):
        """What a client sends first, and the end of the answer."""
        return (b"GET %s HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n" % self.path(user, group)), b"\r\n\r\n"

    def caller(self, tls=False):
        if not tls: return dial(self.api)
        trust = ssl.create_default_context(cafile=self.work + "/cert.pem")
        return trust.wrap_socket(dial(self.port + 2), server_hostname="push.test")

    def call(self, user, data):
        return post(b"/v1/send", b'{"user":"%s","data":%s}' % (user, data))

    def cast(self, group, data):
        return post(b"/v1/broadcast", b'{"group":"%s","data":%s}' % (group, data))

    answers = True  # whether call and cast get an HTTP response


class Floor(Server):
    """The bare server of `pushctl bench floor`, which is part of that package's test program."""
    rows = "accept", "stream", "stream-full", "broadcast", "p99"

    def launch(self):
        self.spawn(env={"BENCH_TEST_FLOOR": "1"}, stdout=subprocess.PIPE)
        self.clients = self.api = int(self.processes[0].stdout.readline().split(b":")[1])

    def path(self, user, group):
        return b"/connect?user=" + user

    def stream(self):
        return open_stream(self.api)

    def line(self, user, data):
        text = b'{"user":"%s","data":%s}\n' % (user, data)
        return b"%x\r\n%s\r\n" % (len(text), text)

    def cast(self, group, data):
        return post(b"/v1/broadcast", b'{"data":%s}' % data)


class Pushd(Floor):
    rows = "accept", "stream", "stream-full", "post", "pipelined", "tls", "broadcast", "p99", "hot", "fleet", "fleet-p99", "fleet-full"

    def node(self, n, *flags):
        port, state = self.port + 4 * n, "%s/%d" % (self.dir, n)
        os.mkdir(state)
        self.spawn("--auth", "none", "--listen", "127.0.0.1:%d" % port, "--private", "127.0.0.1:%d" % (port + 1), "--node-name", "n%d" % n,
                   "--admin-socket", state + "/admin.sock", "--state-dir", state, "--log-level", "error", *flags)

    def launch(self):
        self.api = self.port + 1
        at = lambda n: "127.0.0.1:%d" % (self.port + n)
        if self.scene == "tls":
            self.node(0, "--keeper", "off", "--api", at(2), "--api-tokens-file", self.work + "/tokens",
                      "--api-tls-cert", self.work + "/cert.pem", "--api-tls-key", self.work + "/key.pem")
        elif self.scene == "fleet":
            self.node(0, "--fleet", at(3), "--keeper-api", at(16), "--keeper-raft", at(17))
            for n in 1, 2: self.node(n, "--fleet", at(4 * n + 3), "--keeper", at(16))
            self.clients = self.port + 4
            until("the nodes to link", lambda: all(len(self.links(n)) == 2 for n in range(3)))
        else:
            self.node(0, "--keeper", "off")

    def stats(self, n):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return json.load(direct.open("http://127.0.0.1:%d/v1/stats" % (self.api + 4 * n)))

    def links(self, n):
        return self.stats(n).get("links", [])

    def path(self, user, group):
        return b"/connect?user=" + user + (b"&group=" + group if self.scene == "hot" else b"")

    def cast(self, group, data):
        return (Server if self.scene == "hot" else Floor).cast(self, group, data)


class Bun(Server):
    rows = "accept", "post", "pipelined", "broadcast", "p99", "hot"

    def launch(self):
        self.spawn(os.path.join(os.path.dirname(os.path.abspath(__file__)), "gateway.js"), self.port)


class Nginx(Server):
    rows = "accept", "post", "pipelined", "tls", "broadcast", "p99", "hot"

    def launch(self):
        paths = "".join("%s_temp_path %s; " % (kind, self.dir) for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        self.spawn("-e", "stderr", "-c", self.configure(f"""
            load_module {NCHAN};
            user root; worker_processes 1; daemon off; pid {self.dir}/pid; error_log stderr;
            events {{ worker_connections 19000; }}
            http {{
                access_log off; keepalive_requests 100000000; {paths}
                ssl_certificate {self.work}/cert.pem; ssl_certificate_key {self.work}/key.pem; ssl_protocols TLSv1.3;
                server {{
                    listen 127.0.0.1:{self.port}; listen 127.0.0.1:{self.port + 2} ssl;
                    location /send {{ nchan_publisher http; nchan_channel_id $arg_user; nchan_store_messages off; }}
                    location /connect {{ nchan_subscriber websocket; nchan_channel_id $arg_user; }}
                }}
            }}"""))

    def stop(self):
        for p in self.processes: p.terminate()  # SIGKILL would leave the worker behind
        for p in self.processes: p.wait()
        self.processes = []

    def call(self, user, data):
        return post(b"/send?user=" + user, data)

    cast = call


class Mosquitto(Server):
    rows, answers = ("stream", "stream-full", "broadcast", "p99", "hot"), False

    def launch(self):
        self.spawn("-c", self.configure("listener %d 127.0.0.1\nallow_anonymous true\nuser root\nlog_type error\n"
                                        "max_queued_messages 0\nset_tcp_nodelay true\n" % self.port))

    def packet(self, kind, body):  # of less than 16 KiB
        n = len(body)
        return bytes([kind, n] if n < 128 else [kind, n & 127 | 128, n >> 7]) + body

    def text(self, name):
        return bytes([0, len(name)]) + name

    def login(self, name):
        return self.packet(0x10, b"\0\4MQTT\4\2\0\0" + self.text(name))

    def greet(self, user, group):
        return self.login(user) + self.packet(0x82, b"\0\1" + self.text(group or user) + b"\0"), b"\x90\3\0\1\0"

    def stream(self):
        s = dial(self.api)
        s.sendall(self.login(b"p%d" % s.getsockname()[1]))
        expect(s, b"\x20\2\0\0")
        return s

    def line(self, user, data):
        return self.packet(0x30, self.text(user) + data)

    caller, cast = stream, line


class Nats(Server):
    rows, answers = ("stream", "stream-full", "broadcast", "p99", "hot", "fleet", "fleet-p99", "fleet-full"), False

    def settings(self) -> str:
        return 'ping_interval: "1h"\nlog_file: "%s/log"\n' % self.dir

    def launch(self):
        conf = self.configure(self.settings())
        route = lambda n: "nats://127.0.0.1:%d" % (self.port + 10 + n)
        for n in range(3 if self.scene == "fleet" else 1):
            cluster = ("--cluster_name", "bench", "--cluster", route(n), "--routes", route(0)) if self.scene == "fleet" else ()
            self.spawn("-c", conf, "-a", "127.0.0.1", "-p", self.port + n, *cluster)
        self.clients += self.scene == "fleet"

    def greet(self, user, group):
        return b'CONNECT {"verbose":false}\r\nSUB %s 1\r\nPING\r\n' % (group or user), b"PONG\r\n"

    def stream(self):
        s = dial(self.api)
        s.sendall(b'CONNECT {"verbose":false}\r\nPING\r\n')
        expect(s, b"PONG\r\n")
        return s

    def line(self, user, data):
        return b"PUB %s %d\r\n%s\r\n" % (user, len(data), data)

    caller, cast = stream, line


class NatsWithTLS(Nats):
    """A cluster that encrypts the routes between its servers, as pushd does."""
    rows = "fleet", "fleet-p99", "fleet-full"

    def settings(self) -> str:
        return super().settings() + 'cluster {tls {cert_file: "%s/cert.pem", key_file: "%s/key.pem", ca_file: "%s/cert.pem"}}\n' % ((self.work,) * 3)


def peers(work):
    """Each peer; its program is None if it is not installed."""
    find = lambda name: shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin")
    return [Mosquitto("mosquitto", find("mosquitto"), work), Nginx("nginx", find("nginx") if os.path.exists(NCHAN) else None, work),
            Nats("nats-server", find("nats-server"), work), NatsWithTLS("nats-tls", find("nats-server"), work), Bun("bun", find("bun"), work)]
