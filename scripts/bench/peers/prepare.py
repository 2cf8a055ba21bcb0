"""The network namespace and the files of a run."""
import os, re, resource, signal, subprocess, sys


def isolate():
    if not os.environ.get("BENCH_ALONE"):
        os.execvpe("unshare", ["unshare", "-rn", sys.executable, *sys.argv], dict(os.environ, BENCH_ALONE="1"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))


def credentials(work, options):
    """Writes a certificate and an API token's hash, and returns the token."""
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=push.test "
                   "-addext subjectAltName=DNS:push.test,IP:127.0.0.1 -keyout key.pem -out cert.pem".split(), cwd=work, check=True, capture_output=True)
    out = subprocess.run([f"{options.bin}/pushctl", *"keeper tokens add bench --role publish --to tokens".split()],
                         cwd=work, env={"HOME": work, "XDG_CONFIG_HOME": work}, check=True, capture_output=True).stdout
    return max(re.findall(rb"[\w.-]+", out), key=len)


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
