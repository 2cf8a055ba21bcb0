package conns

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// QuotaGauge tells whether the process uses up its CPU quota. It is safe for concurrent use.
type QuotaGauge struct {
	mu             sync.Mutex
	at             time.Time
	cpu, throttled float64 // seconds
	exhausted      float64
}

// Exhausted returns the quota in cores if it has throttled the process lately, and otherwise 0.
func (g *QuotaGauge) Exhausted() float64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.at) > 5*time.Second {
		var u unix.Rusage
		_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // fails only for bad arguments
		groups := ownCgroups()
		g.update(time.Now(), float64(u.Utime.Nano()+u.Stime.Nano())/1e9, groups.ThrottledSeconds(), groups.CPUQuota)
	}
	return g.exhausted
}

// update ignores a quota that other processes of the control group use up.
func (g *QuotaGauge) update(now time.Time, cpu, throttled float64, quota func() float64) {
	const throttledMin, usedMin = 0.25, 0.7
	seconds := now.Sub(g.at).Seconds()
	g.exhausted = 0
	if throttled-g.throttled > throttledMin*seconds {
		if cores := quota(); cpu-g.cpu > usedMin*cores*seconds {
			g.exhausted = cores
		}
	}
	g.at, g.cpu, g.throttled = now, cpu, throttled
}
