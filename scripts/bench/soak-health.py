#!/usr/bin/env python3
"""Runs three nodes on loopback with 2 % bad clients and a scanner of their ports, and upgrades them halfway.
Fails if pushctl status reports any problem, or if a good client loses its connection. Needs openssl."""
import argparse, asyncio, base64, collections, contextlib, hmac, json, os, random, shutil, signal, socket, ssl
import subprocess, sys, tempfile, time

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("bin", type=os.path.abspath, help="folder of the programs")
parser.add_argument("--seconds", type=int, default=600)
parser.add_argument("--old", help="folder of an earlier release, which the third node runs until the upgrade")
args = parser.parse_args()

CLIENTS = 600
SECRET = os.urandom(32).hex()
work = tempfile.mkdtemp(prefix="soak-")
env = {"PATH": os.environ["PATH"], "HOME": work, "PUSHD_CONFIG": "/dev/null"}
counts = collections.Counter()
reserved = []
handshakes = asyncio.Semaphore(16)  # on a busy machine, this script cannot finish hundreds before they time out


def reserve_port():
    s = socket.create_server(("127.0.0.1", 0))
    reserved.append(s)
    return s.getsockname()[1]


class Node:
    def __init__(self, name):
        self.name, self.dir, self.process = name, f"{work}/{name}", None
        self.ports = {flag: reserve_port() for flag in ("listen", "listen-tls", "private", "api", "fleet")}
        self.socket = self.dir + "/admin.sock"
        os.mkdir(self.dir)

    def install(self, folder):
        shutil.copy(folder + "/pushd", self.dir + "/new")
        os.rename(self.dir + "/new", self.dir + "/pushd")

    def start(self, flags):
        flags += f" --node-name {self.name} --state-dir {self.dir}/state --admin-socket {self.socket} --loops 1"
        flags += " --auth jwt --auth-jwt-hs256-secret-file secret --tls-cert cert --tls-key key --api-tls-cert cert --api-tls-key key"
        flags += " --knob queue.messages_max=32"
        flags += "".join(f" --{flag} 127.0.0.1:{port}" for flag, port in self.ports.items())
        self.process = subprocess.Popen([self.dir + "/pushd", *flags.split()], cwd=work, env=env, start_new_session=True,
                                        stdout=open(self.dir + "/log", "w"), stderr=subprocess.STDOUT)

    def stop(self):
        if self.process:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)  # the group includes the successor of an upgrade


async def pushctl(*words):
    return await asyncio.to_thread(subprocess.run, [args.bin + "/pushctl", *words], env=env, capture_output=True, text=True)


def token(user, secret):
    def encode(b):
        return base64.urlsafe_b64encode(b).rstrip(b"=")
    text = encode(b'{"alg":"HS256"}') + b"." + encode(json.dumps({"sub": user, "iat": time.time(), "exp": int(time.time()) + args.seconds + 600}).encode())
    return (text + b"." + encode(hmac.digest(secret.encode(), text, "sha256"))).decode()


@contextlib.asynccontextmanager
async def dial(port, source, tls=None):
    reader, writer = await asyncio.open_connection("127.0.0.1", port, local_addr=(f"127.1.{source // 250}.{source % 250 + 1}", 0), ssl=tls)
    try:
        yield reader, writer
    finally:
        writer.transport.abort()


async def session(i, node, kind):
    tls = {"distrusts": distrusting, "good": trusting if i % 2 else None}.get(kind)
    async with contextlib.AsyncExitStack() as stack:
        async with handshakes:
            reader, writer = await stack.enter_async_context(dial(node.ports["listen-tls" if tls else "listen"], i, tls))
            query = "token=" + token(f"u{i}", "wrong" if kind == "wrong key" else SECRET)
            writer.write(f"GET /connect?{query} HTTP/1.1\r\nHost: x\r\n\r\n".encode())
            await reader.read(4096)
        if kind == "stalls":
            await asyncio.sleep(90)
        while kind in ("good", "slow") and (data := await reader.read(4096)):
            counts["received"] += data.count(b"@")
            if kind == "slow":
                await asyncio.sleep(0.5)


async def client(i, node, kind):
    await asyncio.sleep(5 * random.random())
    while True:
        with contextlib.suppress(OSError):
            await session(i, node, kind)
        counts["ended: " + kind] += 1
        await asyncio.sleep(0.5)


async def publish(node, laggards):
    while True:
        messages = [{"user": f"u{random.randrange(CLIENTS)}", "data": "@"} for _ in range(8)]
        messages += [{"user": f"u{i}", "data": "x" * 4000} for i in random.sample(laggards, 2)]
        body = "".join(json.dumps(m) + "\n" for m in messages)
        with contextlib.suppress(OSError):
            async with dial(node.ports["private"], 0) as (reader, writer):
                writer.write(f"POST /v1/publish HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
                await reader.read()
        await asyncio.sleep(0.25)


async def probe(port):
    text = random.choice([b"", os.urandom(200), b"\x16\x03\x01\x02\x00", b"SSH-2.0-scan\r\n"] +
                         [b"GET %s HTTP/1.1\r\nHost: x\r\n\r\n" % path for path in (b"/", b"/connect", b"/v1/send")])
    async with dial(port, CLIENTS + random.randrange(3), random.choice([None, None, trusting, distrusting])) as (reader, writer):
        writer.write(text)
        await reader.read(100)


async def scan(node):
    while True:
        for port in node.ports.values():
            with contextlib.suppress(OSError, asyncio.TimeoutError):
                await asyncio.wait_for(probe(port), 0.2)
            counts["scans"] += 1
            await asyncio.sleep(0.1)


async def upgrade():
    await asyncio.sleep(args.seconds / 2)
    print((await pushctl(*status)).stdout, flush=True)
    for node in nodes:
        node.install(args.bin)
        result = await pushctl("--node", node.socket, "upgrade")
        print(result.stdout + result.stderr, flush=True)
        counts["upgrades"] += result.returncode == 0


async def soak():
    for _ in range(60):
        await asyncio.sleep(1)
        result = await pushctl(*status)
        if result.returncode == 0 and "3 of 3 ready" in result.stdout:
            break
    else:
        sys.exit("the fleet did not become healthy:\n" + result.stdout + result.stderr)
    bad = dict(enumerate(2 * ["stalls", "slow", "wrong key", "distrusts", "leaves"] + ["wrong key", "leaves"]))
    laggards = [i for i, kind in bad.items() if kind in ("stalls", "slow")]
    # Bad clients avoid the third node, because an earlier release reports them.
    jobs = [client(i, nodes[i % (2 if i in bad else 3)], bad.get(i, "good")) for i in range(CLIENTS)]
    jobs += [publish(node, laggards) for node in nodes] + [scan(node) for node in nodes] + [upgrade()]
    running = asyncio.gather(*jobs)
    start = time.monotonic()
    while time.monotonic() - start < args.seconds and not running.done():
        report = json.loads((await pushctl(*status, "-o", "json")).stdout)
        counts["status: " + report["state"]] += 1
        for problem in report["problems"]:
            counts["problems"] += 1
            print(f"after {time.monotonic() - start:.0f} s: {problem}", flush=True)
        await asyncio.sleep(1)
    last = (await pushctl(*status)).stdout
    print(last, dict(counts), sep="\n")
    running.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await running
    served = counts["received"] > args.seconds and not counts["ended: good"] and "3 of 3 nodes delivered" in last
    return served and counts["upgrades"] == len(nodes) and not counts["problems"]


with open(os.open(work + "/secret", os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
    file.write(SECRET)
subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=node "
               "-addext subjectAltName=IP:127.0.0.1 -keyout key -out cert".split(), cwd=work, check=True, capture_output=True)
trusting, distrusting = ssl.create_default_context(cafile=work + "/cert"), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
nodes = [Node(f"gw-{i}") for i in (1, 2, 3)]
keeper, raft = f"127.0.0.1:{reserve_port()}", f"127.0.0.1:{reserve_port()}"
status = ["status", "--keeper", keeper] + [f"--node={node.socket}" for node in nodes]
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
try:
    for node, folder in zip(nodes, (args.bin, args.bin, args.old or args.bin)):
        node.install(folder)
    for s in reserved:
        s.close()
    nodes[0].start(f"--keeper-api {keeper} --keeper-raft {raft}")
    for node in nodes[1:]:
        node.start("--keeper " + keeper)
    passed = asyncio.run(soak())
finally:
    for node in nodes:
        node.stop()
if not passed:
    sys.exit("FAILED; the logs are in " + work)
shutil.rmtree(work)
print("passed")
