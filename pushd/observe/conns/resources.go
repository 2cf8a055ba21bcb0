package conns

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// Resources reads the limits of the process and its use of them.
func Resources() pushdapi.Resources {
	now, root := lookAtProcess(), os.DirFS("/")
	r := pushdapi.Resources{Cores: cores(), QuotaCores: cpuQuota(root), CPUSeconds: now.cpu, GCSeconds: now.runtime.GCSeconds(),
		ThrottledSeconds: now.throttled, LockWaitSeconds: now.runtime.LockWait()}
	for _, t := range now.threads {
		r.RunQueueSeconds += t.wait
	}
	r.MemoryBytes, r.MemoryLimitBytes = tightestMemory(root)
	return r
}

// UsableCores returns the CPU time that the process may use, in cores. It reads several files.
func UsableCores() float64 {
	all := float64(max(1, cores()))
	return min(all, cmp.Or(cpuQuota(os.DirFS("/")), all))
}

// MemoryGauge caches the memory limit, which takes many files to read. It is not safe for concurrent use.
type MemoryGauge struct {
	last pushdapi.MemoryLimit
	at   time.Time
}

// Read returns a value that is at most 5 s old.
func (g *MemoryGauge) Read() pushdapi.MemoryLimit {
	if time.Since(g.at) > 5*time.Second {
		g.last.UsedBytes, g.last.MaxBytes = tightestMemory(os.DirFS("/"))
		g.at = time.Now()
	}
	return g.last
}

// OOMKills counts the processes on the machine that the kernel has killed for lack of memory. The count of a control
// group would not do, because systemd and container runtimes make a new group for each restart.
func OOMKills() int64 { return sumOf(words(os.DirFS("/"), "proc/vmstat"), "oom_kill") }

// controlGroups lists the directories of the process's control group and of its ancestors, in both cgroup versions.
func controlGroups(root fs.FS, controller string) (dirs []string) {
	for _, line := range words(root, "proc/self/cgroup") {
		f := strings.SplitN(line, ":", 3)
		if len(f) < 3 || f[1] != "" && !slices.Contains(strings.Split(f[1], ","), controller) {
			continue
		}
		mount := path.Join("sys/fs/cgroup", f[1])
		for dir := path.Join(mount, f[2]); strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// cpuQuota returns the lowest CPU limit in cores, or 0 for none.
func cpuQuota(root fs.FS) (lowest float64) {
	for _, dir := range controlGroups(root, "cpu") {
		limit := words(root, dir+"/cpu.max", dir+"/cpu.cfs_quota_us", dir+"/cpu.cfs_period_us")
		quota := float64(numberAt(limit, 0)) / float64(max(numberAt(limit, 1), 1))
		if quota > 0 && (lowest == 0 || quota < lowest) {
			lowest = quota
		}
	}
	return lowest
}

// tightestMemory returns the bytes of the machine or of a control group, whichever has the least left.
func tightestMemory(root fs.FS) (used, limit int64) {
	machine := words(root, "proc/meminfo")
	limit = 1024 * sumOf(machine, "MemTotal:")
	used = limit - 1024*sumOf(machine, "MemAvailable:")
	for _, dir := range controlGroups(root, "memory") {
		stat := words(root, dir+"/memory.stat")
		cache := max(sumOf(stat, "active_file", "inactive_file"), sumOf(stat, "total_active_file", "total_inactive_file"))
		groupUsed := numberAt(words(root, dir+"/memory.current", dir+"/memory.usage_in_bytes"), 0) - cache
		groupUsed = max(groupUsed, 0)
		limits := memoryLimits(root, dir)
		for i := range limits {
			groupLimit := numberAt(limits, i)
			if groupLimit > 0 && (limit == 0 || groupLimit-groupUsed < limit-used) {
				used, limit = groupUsed, groupLimit
			}
		}
	}
	return used, limit
}

// GroupMemoryLimit returns the lowest memory limit of the process's control groups in bytes. It is 0 if no limit
// is below the machine's memory. root is the root of the file system.
func GroupMemoryLimit(root fs.FS) (lowest int64) {
	machine := 1024 * sumOf(words(root, "proc/meminfo"), "MemTotal:")
	if machine == 0 { // systemd's ProcSubset hides the file
		machine = 1 << 50
	}
	for _, dir := range controlGroups(root, "memory") {
		limits := memoryLimits(root, dir)
		for i := range limits {
			if limit := numberAt(limits, i); limit > 0 && limit < cmp.Or(lowest, machine) {
				lowest = limit
			}
		}
	}
	return lowest
}

func memoryLimits(root fs.FS, dir string) []string {
	return words(root, dir+"/memory.max", dir+"/memory.high", dir+"/memory.limit_in_bytes")
}

// words returns the words of those files that exist.
func words(root fs.FS, names ...string) (all []string) {
	for _, name := range names {
		text, _ := fs.ReadFile(root, name)
		all = append(all, strings.Fields(string(text))...)
	}
	return all
}

// numberAt returns 0 for a missing word, and for a word such as "max".
func numberAt(words []string, i int) int64 {
	if i >= len(words) {
		return 0
	}
	n, _ := strconv.ParseInt(words[i], 10, 64)
	return n
}

// sumOf adds the numbers that follow the keys.
func sumOf(words []string, keys ...string) (sum int64) {
	for i, word := range words {
		if slices.Contains(keys, word) {
			sum += numberAt(words, i+1)
		}
	}
	return sum
}
