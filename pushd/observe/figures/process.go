package figures

import (
	"cmp"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
)

// usage is what the process took of the machine until now. It keeps two older
// samples, at least recentSpan apart: what the runtime did since the start says
// nothing of now after a day.
type usage struct {
	cpu        decay.Rate // CPU microseconds per second
	counted    uint64
	older, old *Sample
	pss, own   int64 // own: of pss, without pages of files
	weighed    time.Time
	fds        prom.FDs
}

const (
	recentSpan = 10 * time.Second // half of the time that is looked back on
	weighEvery = 5 * time.Second  // the kernel walks all page tables for it
)

func (u *usage) fill(s *Sample, weigh bool) {
	_ = unix.Getrusage(unix.RUSAGE_SELF, &s.Usage) // errs on bad arguments only
	p, m, now := &s.Process, &s.Memory, uint32(s.Mono.Milliseconds())
	user, system := s.Usage.Utime.Nano(), s.Usage.Stime.Nano()
	used := uint64(user+system) / 1e3
	u.cpu.Spread(now, used-cmp.Or(u.counted, used)) // a process that has restarted itself begins with all that it used before
	u.counted = used
	p.CPUPercent = u.cpu.Read(now)[1] / 1e4
	p.CPUUserSeconds, p.CPUSystemSeconds, p.VoluntarySwitch = float64(user)/1e9, float64(system)/1e9, uint64(s.Usage.Nvcsw)
	p.Goroutines = int(s.Go.Goroutines())
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit)
	p.FDMax, p.FDs = int64(min(limit.Cur, 1<<24)), u.fds.Open(s.Connections.Total)
	var gcs debug.GCStats // which does not stop the world
	debug.ReadGCStats(&gcs)
	p.GCCycles, p.GCPaused = uint64(gcs.NumGC), gcs.PauseTotal.Nanoseconds()
	if gcs.NumGC > 0 {
		p.GCLast = gcs.LastGC.UnixNano()
	}
	u.recent(s)
	if weigh && time.Since(u.weighed) > weighEvery {
		memory := procfs.Host().Self().Memory()
		u.pss = memory.Sum("Pss")
		u.own = memory.Sum("Pss_Anon", "Pss_Shmem")
		u.weighed = time.Now()
	}
	m.PSSBytes, m.OwnBytes, m.RSSBytes = u.pss, u.own, prom.Resident()
	m.HeapBytes = int64(s.Go.Heap())
	if s.Connections.Total > 0 {
		m.PerConnBytes = m.PSSBytes / s.Connections.Total
	}
}

// recent tells what the runtime did in the 10 to 20 s before s, or since the
// first sample.
func (u *usage) recent(s *Sample) {
	switch {
	case u.old == nil:
		u.older, u.old = s, s
	case s.Mono-u.old.Mono >= recentSpan:
		u.older, u.old = u.old, s
	}
	then, p := u.older.Go, &s.Process
	cpu := func(p *pushdapi.Process) float64 { return p.CPUUserSeconds + p.CPUSystemSeconds }
	ever, _ := s.Go.Collected(&prom.Go{}, cpu(p))
	lately, _ := s.Go.Collected(then, cpu(p)-cpu(&u.older.Process))
	p.GCPercent, p.GCPercent10 = 100*ever, 100*lately
	p.GCPauseP99 = s.Go.Pauses.Since(then.Pauses).Quantile(0.99)
	p.SchedP99 = s.Go.Sched.Since(then.Sched).Quantile(0.99)
}
