package conns

import (
	"bytes"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/prom"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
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
	l := processLook{cpu: float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9, throttled: throttled(), threads: map[int]threadTimes{}, runtime: prom.ReadGo()}
	dirs, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return l
	}
	for _, d := range dirs {
		tid, err := strconv.Atoi(d.Name())
		if err != nil {
			continue
		}
		b, err := os.ReadFile("/proc/self/task/" + d.Name() + "/schedstat")
		if f := bytes.Fields(b); err == nil && len(f) > 1 { // else it has ended, or the kernel does not count
			l.threads[tid] = threadTimes{nanos(f[0]), nanos(f[1])}
		}
	}
	return l
}

func nanos(b []byte) float64 {
	v, _ := strconv.ParseUint(string(b), 10, 64)
	return float64(v) / 1e9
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

// throttled is how long, in seconds, the control group of the process has been
// kept from running by its CPU limit. 0 without a limit, or where the files
// are in none of the usual places.
func throttled() float64 {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return 0
	}
	for _, dir := range cpuGroups(string(groups)) {
		b, err := os.ReadFile(dir + "/cpu.stat")
		if err != nil {
			continue
		}
		if s, ok := throttledIn(string(b)); ok {
			return s
		}
	}
	return 0
}

// cpuGroups are the directories that may belong to the control group of the
// CPU. In a container the path is that of the host, and the group is the root
// that the container sees.
func cpuGroups(groups string) []string {
	var dirs []string
	for line := range strings.Lines(groups) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) < 3 {
			continue
		}
		for c := range strings.SplitSeq(f[1], ",") {
			switch {
			case c == "cpu":
				dirs = append(dirs, "/sys/fs/cgroup/"+f[1]+f[2], "/sys/fs/cgroup/cpu"+f[2], "/sys/fs/cgroup/cpu")
			case f[1] == "":
				dirs = append(dirs, "/sys/fs/cgroup"+f[2], "/sys/fs/cgroup/unified"+f[2], "/sys/fs/cgroup")
			}
		}
	}
	return dirs
}

// throttledIn reads a cpu.stat of either version.
func throttledIn(stat string) (seconds float64, ok bool) {
	for line := range strings.Lines(stat) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch name {
		case "throttled_usec":
			return nanos([]byte(value)) * 1e3, true
		case "throttled_time":
			return nanos([]byte(value)), true
		}
	}
	return 0, false
}
