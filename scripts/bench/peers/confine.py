"""Control groups for the processes of a benchmark."""
import contextlib, os
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")
UNIFIED = (ROOT / "cgroup.controllers").exists()
PERIOD = 50000  # µs; a process that has used its quota waits for the next period


def current(controller):
    """The folder of this process's group."""
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().split())
    if UNIFIED: controller = ""
    return next(ROOT / controller / path[1:] for _, controllers, path in lines if controller in controllers.split(","))


HOME = [current("cpu"), current("memory")]


def move(folders):
    for folder in folders: (folder / "cgroup.procs").write_text("0")


class Group:
    """Its processes get CPU time ahead of the machine's other work."""

    def __init__(self, name, memory=None):
        name = "bench-overload-%d-%s" % (os.getpid(), name)
        self.cpu, self.memory = ((ROOT if UNIFIED else home) / name for home in HOME)  # a unified group with processes cannot have children
        for folder in {self.cpu, self.memory}: folder.mkdir()
        (self.cpu / ("cpu.weight" if UNIFIED else "cpu.shares")).write_text("10000" if UNIFIED else "102400")
        if memory: (self.memory / ("memory.max" if UNIFIED else "memory.limit_in_bytes")).write_text(str(memory))

    def enter(self):
        move({self.cpu, self.memory})

    def share_equally(self):
        """Gives up the precedence, for servers that share the machine with their clients."""
        (self.cpu / ("cpu.weight" if UNIFIED else "cpu.shares")).write_text("100" if UNIFIED else "1024")

    def limit(self, cores):
        if UNIFIED:
            (self.cpu / "cpu.max").write_text("%d %d" % (cores * PERIOD, PERIOD))
        else:
            (self.cpu / "cpu.cfs_period_us").write_text(str(PERIOD))
            (self.cpu / "cpu.cfs_quota_us").write_text(str(int(cores * PERIOD)))

    def remove(self):
        for folder in {self.cpu, self.memory}: folder.rmdir()


@contextlib.contextmanager
def preferred():
    """Keeps this process in a Group, so that a busy machine does not reduce the load that it offers."""
    group = Group("generator")
    group.enter()
    try:
        yield
    finally:
        move(HOME)
        group.remove()
