package overload

import (
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	cpuWindow = 250 * time.Millisecond // several periods of a CPU quota
	busyFor   = time.Second            // a busy node also pauses, while it waits for another node
	limitAge  = 2 * time.Second
)

// CPU compares the CPU time of the process with its limit. A nil CPU has the whole machine, and is never busy.
// Its methods may be called from any goroutine.
type CPU struct {
	Limit func() float64       // in cores; the result is cached
	Spent func() time.Duration // such as ProcessTime

	cores atomic.Uint64 // the bits of a float64; written under mu

	mu      sync.Mutex
	coresAt time.Time
	spent   time.Duration
	spentAt time.Time
	busyAt  time.Time
}

// ProcessTime returns the CPU time that the process has used.
func ProcessTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only with invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Cores returns the limit as Busy has last read it.
func (c *CPU) Cores() float64 {
	if c == nil {
		return float64(runtime.NumCPU())
	}
	if bits := c.cores.Load(); bits != 0 {
		return math.Float64frombits(bits)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.limit()
}

// Quota is like Cores, but returns 0 if the process may use all its cores.
func (c *CPU) Quota() float64 {
	if cores := c.Cores(); cores < float64(runtime.NumCPU()) {
		return cores
	}
	return 0
}

func (c *CPU) limit() float64 {
	if time.Since(c.coresAt) >= limitAge {
		c.cores.Store(math.Float64bits(c.Limit()))
		c.coresAt = time.Now()
	}
	return math.Float64frombits(c.cores.Load())
}

// Busy reports whether the process has recently used more than half of its limit. It measures between calls, so
// some goroutine must call it every second.
func (c *CPU) Busy() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if elapsed := time.Since(c.spentAt); elapsed >= cpuWindow {
		const idle = 0.02 // cores; an idle process need not read its limit
		spent := c.Spent()
		used := float64(spent-c.spent) / float64(elapsed)
		c.spent, c.spentAt = spent, time.Now()
		if used > idle && used > c.limit()/2 {
			c.busyAt = c.spentAt
		}
	}
	return time.Since(c.busyAt) < busyFor
}
