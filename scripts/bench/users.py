#!/usr/bin/env python3
"""The main benchmark. It sets up three hosts with "pushctl init" and "pushctl join", each in a network namespace and
a control group, and runs "pushctl bench users" on them. After the steady phase, it kills and restarts a node, limits
each node to twice its steady CPU time, and cuts half of the connections. It needs root.

It prints a table in Markdown, and writes each run's report and plots to --out. A server is a folder with pushd, keeper
and pushctl, or "centrifugo", which needs centrifugo and redis-server on the PATH. The servers take turns in each round.

  scripts/bench/users.py                                    90,000 users for ten minutes
  scripts/bench/users.py --tls --users 30000 --for 2m
  scripts/bench/users.py --mixed --tls --users 9000 --for 30s --steps drain,stop --proxy haproxy
  scripts/bench/users.py --users 30000 --for 10s --steps storm    all users return at once, without a CPU quota
  scripts/bench/users.py --no-stored --rounds 3 bin /tmp/old centrifugo
  scripts/bench/users.py --users 300000 --traffic 33% --heartbeat 120 --steps upgrade,drain,kill
  scripts/bench/users.py --no-stored --users 30000 --steps redis centrifugo
  scripts/bench/users.py --users 9000 --for 20s --steps release /tmp/old    upgrades that release to the one in bin
  scripts/bench/users.py --overload                         logins at ten times the rate that the nodes can serve
"""
import argparse
import json
import os
import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
root = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(root / "scripts/bench/peers"))
from confine import Group, preferred
from prepare import isolate

NET, SOURCES = "10.77.0.", "10.78.0.0/16"
OVERLOAD_CORES = 0.12  # of each node, so that the clients can offer ten times its peak
STEPS = "upgrade", "release", "drain", "stop", "kill", "storm", "cut", "redis"
MIXED = ["--proto", "ws,sse=20%,poll=10%", "--asleep", "5%"]
PROXY = NET + "254:8443"
Figures = dict[str, float]


def run(*command: object, **more: Any) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False, **more)
    if done.returncode:
        raise RuntimeError(f"{' '.join(map(str, command))} failed: {done.stderr}")
    return str(done.stdout)


def wait(what: str, command: Callable[[], Any]) -> None:
    end = time.monotonic() + 180
    while True:
        try:
            if command():
                return
        except RuntimeError:
            pass
        if time.monotonic() > end:
            raise RuntimeError("gave up waiting for " + what)
        time.sleep(0.5)


def pids(group: Group) -> list[int]:
    return [int(pid) for pid in (group.cpu / "cgroup.procs").read_text().split()]


def inside(group: Group) -> list[str]:
    """Returns the words that run a command in a control group."""
    return ["sh", "-c", f'echo $$ | tee {group.cpu}/cgroup.procs >{group.memory}/cgroup.procs && exec "$@"', "sh"]


def kill(group: Group) -> None:
    def empty() -> bool:
        subprocess.run(["kill", "-9", *map(str, pids(group))], capture_output=True, check=False)
        return not pids(group)
    wait("the end of a server", empty)


class Host:
    """A network namespace on the bridge. Its group holds the measured server, and no keeper."""

    def __init__(self, number: int, folder: Path, cleanup: ExitStack) -> None:
        self.name, self.address, self.folder = f"gw-{number}", NET + str(number), folder / f"gw-{number}"
        self.folder.mkdir()
        self.group, self.others = Group(self.name), Group(self.name + "-others")
        for group in self.group, self.others:
            cleanup.callback(group.remove)
            cleanup.callback(kill, group)
            group.share_equally()
        holder = subprocess.Popen([*inside(self.others), "unshare", "-n", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
        assert holder.stdout and holder.stdout.readline()
        self.enter = ["nsenter", "-n", "-t", str(holder.pid)]
        run("ip", "link", "add", self.name, "master", "fleet", "up", "type", "veth", "peer", "eth0", "netns", holder.pid)
        cleanup.callback(run, "ip", "link", "delete", self.name)
        run(*self.enter, "ip", "-batch", "-", input=f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n"
            f"route add {SOURCES} via {NET}254\n")

    def start(self, group: Group, *command: object) -> subprocess.Popen[bytes]:
        with (self.folder / "log").open("a") as log:
            return subprocess.Popen([*inside(group), *self.enter, *map(str, command)], stdout=log, stderr=log)


def start_proxy(options: argparse.Namespace, hosts: list[Host], folder: Path, cleanup: ExitStack) -> None:
    """Runs the configuration of docs/guides/load.md or examples/nginx.conf, with other addresses and higher limits."""
    config = folder / "proxy.conf"
    if options.proxy == "haproxy":
        (folder / "pair.pem").write_text((folder / "cert.pem").read_text() + (folder / "key.pem").read_text())
        rules = (root / "docs/guides/load.md").read_text().split("    bind :80\n")[1].split("    server ")[0]
        config.write_text(f"global\n    maxconn {descriptors() // 2 - 100}\nlisten push\n    bind {PROXY}" + f" ssl crt {folder}/pair.pem" * options.tls + "\n" + rules
                          + "".join(f"    server {host.name} {host.address}:7400 check port 7404\n" for host in hosts))
        command = ["haproxy", "-db", "-f", str(config)]
    else:
        site = (root / "examples/nginx.conf").read_text().replace("listen 443 ssl http2;", f"listen {PROXY} backlog=4096" + " ssl" * options.tls + ";")
        site = site.replace("/etc/nginx/shop.pem", f"{folder}/cert.pem").replace("/etc/nginx/shop.key", f"{folder}/key.pem").replace("127.0.0.1:7400", "nodes")
        config.write_text(f"daemon off; user root; pid pid; worker_processes {2 + 4 * options.users // descriptors()}; events {{ worker_connections {descriptors() - 100}; }}\n"
                          "http { access_log off; ssl_protocols TLSv1.3;" + "".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
                          + "upstream nodes {" + "".join(f"server {host.address}:7400;" for host in hosts) + "}\n" + site + "}")
        command = [str(root / ".tools/servers/usr/sbin/nginx"), "-p", str(folder), "-e", "error.log", "-c", str(config)]
    group = Group("proxy")
    cleanup.callback(group.remove)
    cleanup.callback(kill, group)
    group.share_equally()
    proxy = subprocess.Popen([*inside(group), *command], stdout=sys.stderr)
    wait(options.proxy, lambda: proxy.poll() is not None or PROXY in run("ss", "-ltn"))
    if proxy.returncode is not None:
        raise RuntimeError(f"{options.proxy} did not start")


class Pushfleet:
    def __init__(self, options: argparse.Namespace, programs: Path, folder: Path, cleanup: ExitStack) -> None:
        self.programs, self.hosts = folder / "programs", [Host(n, folder, cleanup) for n in (1, 2, 3)]
        self.programs.mkdir()
        self.install(programs)
        self.measured = [host.group for host in self.hosts]
        self.nginx = folder if options.proxy == "nginx" else None
        self.environment = dict(os.environ, HOME=str(folder), XDG_CONFIG_HOME=str(folder))
        self.bench: list[object] = [options.crowd, "bench", "users", "--test-fleet"]
        # After a failure, two nodes hold all users.
        self.flags = ["--unshare-files", "--loops", 1 + options.users // 2 // (descriptors() - 2000)] if options.users // 2 > descriptors() - 2000 else []
        self.keepers: dict[str, subprocess.Popen[bytes]] = {}
        tokens: list[str] = []
        for host in self.hosts:
            setup = ["join", tokens.pop(0)] if tokens else ["init", "--auth-jwt-keys", folder / "public.pem"]
            output = run(*host.enter, programs / "pushctl", *setup, "--root", host.folder, "--name", host.name, "--address", host.address, env=self.environment)
            tokens += re.findall(r"pf1\.host\.\S+", output)
            self.start_keeper(host)
            self.start(host)
            wait(host.name, lambda name=host.name: name in self.pushctl("nodes"))  # type: ignore[misc]
        wait("three replicas", lambda: len(re.findall(r'"in_sync": ?true', self.pushctl("stats", "-o", "json"))) >= 3)
        if options.mixed:
            self.bench += MIXED
        if options.proxy:
            start_proxy(options, self.hosts, folder, cleanup)
            self.bench += ["--through", PROXY]
        elif options.tls:
            self.pushctl("config", "set", "certificates", folder / "cert.pem", folder / "key.pem", "--plan", "all", "--soak", "0s")
            self.pushctl("config", "set", "settings", "-", "--merge", "--plan", "all", "--soak", "0s", input='listen_tls = [":443"]')
        if options.heartbeat:
            self.pushctl("knob", "set", "heartbeat.ws.timeout", f"{3 * options.heartbeat}s")
            self.pushctl("knob", "set", "heartbeat.ws.interval", f"{options.heartbeat}s")
        wait("a healthy fleet", lambda: self.pushctl("status"))

    def pushctl(self, *arguments: object, **more: Any) -> str:
        return run(self.programs / "pushctl", *arguments, env=self.environment, **more)

    def start(self, host: Host) -> None:
        host.start(host.group, self.programs / "pushd", "--config", host.folder / "etc/pushd/pushd.toml", *self.flags)

    def start_keeper(self, host: Host) -> None:
        self.keepers[host.name] = host.start(host.others, self.programs / "keeper", "--config", host.folder / "etc/keeper/keeper.toml")

    def install(self, programs: Path) -> None:
        for name in "pushd", "keeper", "pushctl":
            Path(shutil.copy(programs / name, self.programs / "new")).replace(self.programs / name)

    def release(self) -> None:
        """Follows docs/guides/upgrades.md."""
        self.install(root / "bin")
        for host in self.hosts:
            self.keepers[host.name].terminate()
            self.keepers[host.name].wait()
            self.start_keeper(host)
            time.sleep(5)
        print(self.pushctl("upgrade", "--all", "--plan", "1,10%,all", "--soak", "15s"), file=sys.stderr)

    def upgrade(self) -> None:
        self.pushctl("upgrade", self.hosts[1].name)

    def drain(self) -> None:
        self.exclude(self.hosts[1])
        self.pushctl("drain", self.hosts[1].name)
        self.pushctl("undrain", self.hosts[1].name)
        self.exclude(None)

    def exclude(self, host: Host | None) -> None:
        """nginx has no health checks, so it has to be told which node drains."""
        if self.nginx:
            config = self.nginx / "proxy.conf"
            text = config.read_text().replace(":7400 down;", ":7400;")
            config.write_text(text.replace(f"{host.address}:7400;", f"{host.address}:7400 down;") if host else text)
            os.kill(int((self.nginx / "pid").read_text()), signal.SIGHUP)


class Centrifugo:
    """Has more than three nodes if the descriptor limit requires it."""

    def __init__(self, options: argparse.Namespace, folder: Path, cleanup: ExitStack) -> None:
        self.hosts = [Host(1 + n, folder, cleanup) for n in range(max(3, 2 + options.users // (descriptors() - 1000)))]
        redis = self.broker = Host(100, folder, cleanup)
        self.start_redis()
        self.measured = [host.group for host in [*self.hosts, redis]]
        self.config = folder / "centrifugo.json"
        self.config.write_text(json.dumps({
            "engine": {"type": "redis", "redis": {"address": redis.address + ":6379"}},
            "client": {"token": {"ecdsa_public_key": (folder / "public.pem").read_text()}, "ping_interval": f"{options.heartbeat or 25}s"},
            "channel": {"without_namespace": {"history_size": 32, "history_ttl": "60s", "force_recovery": True}},
            "http_server": {"tls": {"enabled": options.tls, "cert_pem": str(folder / "cert.pem"), "key_pem": str(folder / "key.pem")}},
            "http_api": {"insecure": True}, "health": {"enabled": True}, "usage_stats": {"disabled": True}, "log": {"level": "error"}}))
        for host in self.hosts:
            self.start(host)
        for host in self.hosts:
            wait("Centrifugo", lambda host=host: ":8000" in run(*host.enter, "ss", "-ltn"))  # type: ignore[misc]
        self.environment = dict(os.environ, PUSHCTL_BENCH_PEERS="1", CENTRIFUGO_NODES=" ".join(host.address + ":8000" for host in self.hosts))
        self.bench: list[object] = [root / "bin/bench.test", "bench", "users", "--no-stored"]

    def start(self, host: Host) -> None:
        host.start(host.group, "centrifugo", "-c", self.config)

    def start_redis(self) -> None:
        host = self.broker
        host.start(host.group, "redis-server", "--bind", host.address, "--protected-mode", "no", "--save", "")
        wait("Redis", lambda: run("redis-cli", "-h", host.address, "ping"))

    def redis(self) -> None:
        """Kills Redis like a node. It has no replica, and saves nothing."""
        kill(self.broker.group)
        time.sleep(5)
        self.start_redis()


def descriptors() -> int:
    return os.sysconf("SC_OPEN_MAX")


class Steps:
    """Takes the steps that "pushctl bench users" asks for through a named pipe."""

    def __init__(self, servers: Pushfleet | Centrifugo, folder: Path) -> None:
        self.servers, self.pipe, self.steady_cores = servers, folder / "step", 0.0
        self.figures: Figures = {}
        os.mkfifo(self.pipe)
        threading.Thread(target=self.serve, daemon=True).start()

    def flags(self, names: list[str]) -> list[str]:
        return [flag for name in names for flag in ("--step", f"{name}=echo {name} $STEADY_CORES >{self.pipe} && grep -x done {self.pipe}")]

    def serve(self) -> None:
        while True:
            try:
                name, cores = self.pipe.read_text().split()
            except FileNotFoundError:  # the run has ended
                return
            self.steady_cores = float(cores)
            try:
                (getattr(self, name, None) or getattr(self.servers, name))()
                self.pipe.write_text("done\n")
            except (RuntimeError, AttributeError) as error:
                print(error, file=sys.stderr)
                self.pipe.write_text("failed\n")

    def cut(self) -> None:
        """Only prepares the cut, which the clients make."""
        quota = max(0.02, 2 * self.steady_cores / len(self.servers.hosts))
        print(f"each node gets {quota:.2f} cores", file=sys.stderr)
        for host in self.servers.hosts:
            host.group.limit(quota)

    def storm(self) -> None:
        """The clients make the storm."""

    def stop(self) -> None:
        """Stops another node than the one that a drain empties."""
        host, began = self.servers.hosts[2], time.monotonic()
        for pid in pids(host.group):
            os.kill(pid, signal.SIGTERM)
        while pids(host.group) and time.monotonic() < began + 60:
            time.sleep(0.05)
        self.figures["stop_took"] = time.monotonic() - began
        kill(host.group)
        self.servers.start(host)

    def kill(self) -> None:
        host = self.servers.hosts[1]
        kill(host.group)
        time.sleep(5)
        self.servers.start(host)


def measure(options: argparse.Namespace, server: str, report: Path, flags: list[object], cores: float = 0) -> Figures:
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        run("sh", "-c", "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=push.test "
            "-addext subjectAltName=DNS:push.test -keyout key.pem -out cert.pem && openssl pkey -in key.pem -pubout -out public.pem", cwd=folder)
        servers = Centrifugo(options, folder, cleanup) if server == "centrifugo" else Pushfleet(options, Path(server).resolve(), folder, cleanup)
        print(f"== {report.name}, with its files in {folder}", file=sys.stderr)
        if cores:
            time.sleep(5)  # for the work that follows a start
            for host in servers.hosts:
                host.group.limit(cores)
        steps = Steps(servers, folder)
        command = [*servers.bench, "--key", folder / "key.pem", "--source", "10.78.0.1", "--report", report, *steps.flags([] if cores else options.steps), *flags]
        command += [flag for group in servers.measured for flag in ("--cgroup", group.cpu)]
        command += ["--tls"] * options.tls + ["--no-stored"] * options.no_stored
        report.with_suffix(".json").unlink(missing_ok=True)
        with preferred():  # real clients have processors of their own
            status = subprocess.run(list(map(str, command)), env=servers.environment, stdout=sys.stderr, check=False).returncode
        for host in servers.hosts:
            (report.parent / f"{report.name}-{host.name}.log").write_bytes((host.folder / "log").read_bytes())
    if not report.with_suffix(".json").exists():
        raise RuntimeError("pushctl bench users has written no report")
    result = json.loads(report.with_suffix(".json").read_text())
    logins = [sample.get("logins", 0) for sample in result["samples"] if sample["phase"] == "arrive"]
    return {"failed": status, "settled_rate": statistics.mean(logins[len(logins) // 2:])} | {figure["name"]: figure["value"] for figure in result["figures"]} | steps.figures


def overload(options: argparse.Namespace, server: str, report: Path) -> Figures:
    """Measures the peak with clients that wait for each other, and then offers ten times that rate for 40 s. The
    second half of each run counts."""
    def rate(name: str, *flags: object) -> float:
        common = ["--traffic", 0, "--for", "0s", "--allow-invalid"]
        return measure(options, server, report.with_name(report.name + "-" + name), [*common, *flags], OVERLOAD_CORES)["settled_rate"]
    peak = rate("peak", "--users", 30000, "--ramp", "max", "--wait", "16s")
    ramp = f"{10 * peak:.0f}/s"
    library = rate("library", "--users", int(400 * peak), "--ramp", ramp, "--wait", "0s")
    # Clients that give up keep trying, so a quarter as many make the same number of attempts.
    simple = rate("simple", "--users", int(100 * peak), "--ramp", ramp, "--wait", "30s", "--patience", "5s")
    return {"peak": peak, "overload_library": library / peak, "overload_simple": simple / peak}


ROWS = [("Memory per user, B", "memory_per_user", 1), ("CPU per login at the start, ms", "arrive_cpu_per_login", 1e3),
        ("Cores in the steady state", "steady_cores", 1), ("p99 in the steady state, ms", "steady_latency_p99", 1e3)]
ROWS += [(f"{step}: {title}", f"{step}_{name}", scale) for step in STEPS for title, name, scale in [
    ("all back after, s", "recovery", 1), ("CPU per login, ms", "cpu_per_login", 1e3), ("p99 of connected users, ms", "latency_p99", 1e3),
    ("their worst p99 in 5 s, ms", "worst_p99", 1e3), ("ended for good", "ended", 1), ("the node ended after, s", "took", 1),
    *[(f"mean wait on {transport}, s", f"wait_{transport}", 1) for transport in ("ws", "sse", "poll")],
    ("attempts", "attempts", 1), ("refusals", "refusals", 1), ("timeouts", "timeouts", 1), ("gaps", "gaps", 1), ("memory afterwards, MB", "memory", 1e-6)]]
ROWS += [("Deliveries", "deliveries", 1), ("Missed with a gap", "lost_with_gap", 1), ("Lost without a gap", "lost_without_gap", 1),
         ("Stored messages lost", "lost_stored", 1), ("Peak of logins/s", "peak", 1),
         ("At 10×, % of the peak", "overload_library", 100), ("The same, with a fixed timeout of 5 s", "overload_simple", 100)]


def cell(values: list[float]) -> str:
    def text(v: float) -> str:
        return f"{v:,.0f}" if v >= 100 else f"{v:.3g}"
    if not values:
        return ""
    return text(statistics.median(values)) + (f" ({text(min(values))}-{text(max(values))})" if len(values) > 1 else "")


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("servers", nargs="*", default=[str(root / "bin")])
    p.add_argument("--users", type=int, default=90000)
    p.add_argument("--for", dest="length", default="10m", help="the length of the steady phase (10m)")
    p.add_argument("--ramp", default="1500/s", help="the rate at which users arrive (1500/s)")
    p.add_argument("--traffic", default="100%", help="the share of the usual messages to send")
    p.add_argument("--heartbeat", type=int, help="the seconds between heartbeats, in place of the default")
    p.add_argument("--steps", type=lambda text: [name for name in text.split(",") if name], default=["kill", "cut"], help=f"of {', '.join(STEPS)} (kill,cut)")
    p.add_argument("--mixed", action="store_true", help="give 20 %% of the users an EventSource and 10 %% long polls, and let 5 %% of the others sleep in each step")
    p.add_argument("--proxy", choices=["haproxy", "nginx"], help="connect through this proxy; HAProxy needs two descriptors for each user")
    p.add_argument("--tls", action="store_true", help="let the nodes or the proxy terminate TLS")
    p.add_argument("--no-stored", action="store_true", help="send no stored messages, which Centrifugo lacks")
    p.add_argument("--overload", action="store_true", help=f"measure only logins, with {OVERLOAD_CORES} cores for each node")
    p.add_argument("--crowd", type=Path, default=root / "bin/pushctl", metavar="PUSHCTL", help="the program that runs the users; it must accept every server's release")
    p.add_argument("--rounds", type=int, default=1)
    p.add_argument("--out", type=Path, default=root / "dist/users")
    options = p.parse_args()
    if unknown := set(options.steps) - set(STEPS):
        p.error("unknown step: " + ", ".join(unknown))
    if "centrifugo" in options.servers and (options.mixed or options.proxy):
        p.error("--mixed and --proxy work only with pushfleet")
    isolate()
    for name in "GOGC", "GOMEMLIMIT", "GOMAXPROCS":  # the servers run at their defaults
        os.environ.pop(name, None)
    run("ip", "-batch", "-", input=f"link add fleet up type bridge\naddress add {NET}254/24 dev fleet\nroute add local {SOURCES} dev lo\n")
    options.out.mkdir(parents=True, exist_ok=True)
    results: dict[str, list[Figures]] = {server: [] for server in options.servers}
    load = ["--users", options.users, "--for", options.length, "--ramp", options.ramp, "--traffic", options.traffic]
    for turn in range(options.rounds):
        for server in options.servers[::-1 if turn % 2 else 1]:
            report = options.out / re.sub(r"\W", "-", f"{Path(server).resolve().name}-{turn + 1}")
            results[server].append(overload(options, server, report) if options.overload else measure(options, server, report, load))
    print("| | " + " | ".join(Path(server).name for server in results) + " |\n|---|" + "--:|" * len(results))
    for title, name, scale in ROWS:
        cells = [cell([figures[name] * scale for figures in rounds if name in figures]) for rounds in results.values()]
        if any(cells):
            print("| " + " | ".join([title, *cells]) + " |")
    sys.exit(any(figures.get("failed") for rounds in results.values() for figures in rounds))


if __name__ == "__main__":
    try:
        main()
    except RuntimeError as error:
        sys.exit(f"users.py: {error}")
