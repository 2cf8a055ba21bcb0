package conns

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
)

// Resources reads the limits of the process and its use of them.
func Resources() pushdapi.Resources {
	now, groups := lookAtProcess(), ownCgroups()
	r := pushdapi.Resources{Cores: cores(), QuotaCores: groups.CPUQuota(), CPUSeconds: now.cpu, GCSeconds: now.runtime.GCSeconds(),
		ThrottledSeconds: now.throttled, LockWaitSeconds: now.runtime.LockWait()}
	for _, t := range now.threads {
		r.RunQueueSeconds += t.wait
	}
	r.MemoryBytes, r.MemoryLimitBytes = groups.TightestMemory()
	return r
}

// UsableCores returns the CPU time that the process may use, in cores. It reads several files.
func UsableCores() float64 {
	all := float64(max(1, cores()))
	return min(all, cmp.Or(ownCgroups().CPUQuota(), all))
}

// MemoryGauge caches the memory limit, which takes many files to read. It is not safe for concurrent use.
type MemoryGauge struct {
	last pushdapi.MemoryLimit
	at   time.Time
}

// Read returns a value that is at most 5 s old.
func (g *MemoryGauge) Read() pushdapi.MemoryLimit {
	if time.Since(g.at) > 5*time.Second {
		g.last.UsedBytes, g.last.MaxBytes = ownCgroups().TightestMemory()
		g.at = time.Now()
	}
	return g.last
}

// OOMKills counts the processes on the machine that the kernel has killed for lack of memory. The count of a control
// group would not do, because systemd and container runtimes make a new group for each restart.
func OOMKills() int64 { return procfs.Host().Table("proc/vmstat").Sum("oom_kill") }

// ownCgroups reads the groups each time, because a process can be moved.
func ownCgroups() procfs.Cgroups { return procfs.Host().Self().Cgroups() }
