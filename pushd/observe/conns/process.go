package conns

import (
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
)

// threadTimes are a thread's seconds on a processor and in the run queue.
type threadTimes struct{ run, wait float64 }

// since is the time after an earlier look; a number of a thread may have been
// given to another one meanwhile.
func (t threadTimes) since(before threadTimes) threadTimes {
	if t.run < before.run || t.wait < before.wait {
		return t
	}
	return threadTimes{t.run - before.run, t.wait - before.wait}
}

// processLook is what the process has used until a moment.
type processLook struct {
	cpu, throttled float64 // seconds
	threads        map[int]threadTimes
	runtime        *prom.Go
}

// lookAtProcess reads some files per thread and stops nothing.
func lookAtProcess() processLook {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // errs on bad arguments only
	l := processLook{cpu: float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9, throttled: ownCgroups().ThrottledSeconds(), threads: map[int]threadTimes{}, runtime: prom.ReadGo()}
	threads, _ := procfs.Host().Self().Threads()
	for _, thread := range threads {
		ran, waited, ok := thread.Schedule()
		if ok {
			l.threads[thread.ID] = threadTimes{ran, waited}
		}
	}
	return l
}

// since tells what was used after an earlier look.
func (l *processLook) since(before *processLook) pushdapi.WatchedProcess {
	now, then := l.runtime, before.runtime
	pauses := now.Pauses.Since(then.Pauses)
	p := pushdapi.WatchedProcess{Cores: cores(), CPUSeconds: l.cpu - before.cpu, ThrottledSeconds: l.throttled - before.throttled,
		GCCycles: uint64(now.Cycles() - then.Cycles()), LockWaitSeconds: now.LockWait() - then.LockWait(),
		GCPauseSeconds: pauses.Sum(), GCPauseMax: pauses.Quantile(1), SchedP99: now.Sched.Since(then.Sched).Quantile(0.99)}
	p.GCShare, p.GCAssist = now.Collected(then, p.CPUSeconds)
	for tid, t := range l.threads {
		p.RunQueueSeconds += t.since(before.threads[tid]).wait
	}
	return p
}

// cores is the number of processors that the process may use.
func cores() int {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return 0
	}
	return set.Count()
}
