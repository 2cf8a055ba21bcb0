package procfs

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

const cgroupMount = "sys/fs/cgroup"

// Cgroups is the control groups that a process was in at one moment, in both versions of cgroups. Its methods read
// the current state of these groups.
type Cgroups struct {
	root   FS
	groups []cgroup
}

type cgroup struct {
	controllers string // with commas; empty in version 2
	path        string
}

func (g cgroup) has(controller string) bool {
	return g.controllers == "" || slices.Contains(strings.Split(g.controllers, ","), controller)
}

// Cgroups reads the control groups of the process.
func (p Process) Cgroups() Cgroups {
	c := Cgroups{root: p.root}
	text, _ := p.root.Text(p.dir + "/cgroup")
	for line := range strings.Lines(text) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) == 3 {
			c.groups = append(c.groups, cgroup{f[1], f[2]})
		}
	}
	return c
}

// dirs returns the directories that may limit the process: those of its group, each followed by its ancestors. In a
// container the path can be that of the host, and the group is then the last ancestor.
func (c Cgroups) dirs(controller string) (dirs []string) {
	for _, g := range c.groups {
		if !g.has(controller) {
			continue
		}
		mounts := []string{g.controllers, controller} // a hierarchy with several controllers has either name
		if g.controllers == "" {
			mounts = []string{"", "unified"} // the latter beside version 1
		}
		for _, name := range slices.Compact(mounts) {
			mount := path.Join(cgroupMount, name)
			for dir := path.Join(mount, g.path); strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// InUnit reports whether the process belongs to a systemd unit.
func (c Cgroups) InUnit(unit string) bool {
	return slices.ContainsFunc(c.groups, func(g cgroup) bool {
		return g.has("name=systemd") && strings.Contains(g.path+"/", "/"+unit+"/")
	})
}

// Frozen reports whether the process is frozen, as by "docker pause". A group that is not visible counts as running.
func (c Cgroups) Frozen() bool {
	return slices.ContainsFunc(c.groups, func(g cgroup) bool {
		switch {
		case g.path == "/" || !g.has("freezer"):
			return false
		case g.controllers == "":
			return c.root.Table(path.Join(cgroupMount, g.path, "cgroup.events")).Sum("frozen") == 1
		}
		state, _ := c.root.Text(path.Join(cgroupMount, g.controllers, g.path, "freezer.state"))
		return state == "FROZEN"
	})
}

// CPUQuota returns the lowest CPU limit in cores, or 0 for none.
func (c Cgroups) CPUQuota() (lowest float64) {
	for _, dir := range c.dirs("cpu") {
		limit := c.root.Numbers(dir + "/cpu.max")
		if limit == nil {
			limit = slices.Concat(c.root.Numbers(dir+"/cpu.cfs_quota_us"), c.root.Numbers(dir+"/cpu.cfs_period_us"))
		}
		if len(limit) != 2 || limit[0] <= 0 || limit[1] <= 0 {
			continue
		}
		quota := float64(limit[0]) / float64(limit[1])
		if lowest == 0 || quota < lowest {
			lowest = quota
		}
	}
	return lowest
}

// ThrottledSeconds returns how long a CPU limit has paused the innermost group that counts this.
func (c Cgroups) ThrottledSeconds() float64 {
	for _, dir := range c.dirs("cpu") {
		stat := c.root.Table(dir + "/cpu.stat")
		if microseconds, ok := stat.Lookup("throttled_usec"); ok {
			return float64(microseconds) / 1e6
		}
		if nanoseconds, ok := stat.Lookup("throttled_time"); ok {
			return float64(nanoseconds) / 1e9
		}
	}
	return 0
}

// MemoryLimit is a limit of one control group, in bytes.
type MemoryLimit struct {
	Max  int64
	Used int64 // without the page cache
	Soft bool  // the kernel throttles at this limit instead of killing; MemoryHigh in systemd
}

// noMemoryLimit is below the large number that version 1 shows for no limit, and above any machine's memory.
const noMemoryLimit = 1 << 50

// MemoryLimits returns the limits of the process's group and of its ancestors.
func (c Cgroups) MemoryLimits() (all []MemoryLimit) {
	for _, dir := range c.dirs("memory") {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			limit, _ := c.root.Number(dir + "/" + file)
			if limit > 0 && limit < noMemoryLimit {
				all = append(all, MemoryLimit{Max: limit, Used: c.memoryUsed(dir), Soft: file == "memory.high"})
			}
		}
	}
	return all
}

func (c Cgroups) memoryUsed(dir string) int64 {
	used, ok := c.root.Number(dir + "/memory.current")
	if !ok {
		used, _ = c.root.Number(dir + "/memory.usage_in_bytes")
	}
	stat := c.root.Table(dir + "/memory.stat")
	cache := max(stat.Sum("active_file", "inactive_file"), stat.Sum("total_active_file", "total_inactive_file"))
	return max(used-cache, 0)
}

// LowestMemoryLimit returns the lowest limit in bytes, or 0 if none is below the machine's memory.
func (c Cgroups) LowestMemoryLimit() (lowest int64) {
	machine := cmp.Or(c.root.Meminfo().Sum("MemTotal"), noMemoryLimit) // systemd's ProcSubset hides the file
	for _, limit := range c.MemoryLimits() {
		if limit.Max < cmp.Or(lowest, machine) {
			lowest = limit.Max
		}
	}
	return lowest
}

// TightestMemory returns the bytes of the machine or of a control group, whichever has the least left. Both results
// are 0 if neither can be read.
func (c Cgroups) TightestMemory() (used, limit int64) {
	machine := c.root.Meminfo()
	limit = machine.Sum("MemTotal")
	used = limit - machine.Sum("MemAvailable")
	for _, group := range c.MemoryLimits() {
		if limit == 0 || group.Max-group.Used < limit-used {
			used, limit = group.Used, group.Max
		}
	}
	return used, limit
}
