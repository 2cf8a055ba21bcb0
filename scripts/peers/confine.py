"""Control groups that limit the CPU time and memory of one server process."""
import os
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")
PERIOD = 50000  # µs; a process that has used its quota waits for the next period


class Group:
    def __init__(self, name, memory):
        name = "bench-overload-%d-%s" % (os.getpid(), name)
        self.unified = (ROOT / "cgroup.controllers").exists()
        self.cpu, self.memory = self.parent("cpu") / name, self.parent("memory") / name
        for folder in {self.cpu, self.memory}: folder.mkdir()
        (self.memory / ("memory.max" if self.unified else "memory.limit_in_bytes")).write_text(str(memory))

    def parent(self, controller):
        if self.unified: return ROOT  # a group with processes cannot have children with limits
        lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().split())
        return next(ROOT / controller / path[1:] for _, controllers, path in lines if controller in controllers.split(","))

    def enter(self):
        for folder in {self.cpu, self.memory}: (folder / "cgroup.procs").write_text("0")

    def limit(self, cores):
        """Sets the quota, and a weight with which the process gets that quota on a busy machine too."""
        if self.unified:
            (self.cpu / "cpu.weight").write_text("500")
            (self.cpu / "cpu.max").write_text("%d %d" % (cores * PERIOD, PERIOD))
        else:
            (self.cpu / "cpu.shares").write_text("5120")
            (self.cpu / "cpu.cfs_period_us").write_text(str(PERIOD))
            (self.cpu / "cpu.cfs_quota_us").write_text(str(int(cores * PERIOD)))

    def remove(self):
        for folder in {self.cpu, self.memory}: folder.rmdir()
