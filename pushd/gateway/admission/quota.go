package admission

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// The kernel stops a process that has used up its CPU quota until the next period begins. That would delay the messages
// of connected clients by up to a period on each node that they pass. So logins leave a part of the quota unused.
const (
	quotaPeriod = 100 * time.Millisecond // the default of control groups
	quotaShare  = 0.8
	// quotaReadEvery limits the system calls that read the CPU time.
	quotaReadEvery = 500 * time.Microsecond
)

// Quota compares the CPU time of the process with its quota. It is safe for concurrent use.
type Quota struct {
	// Spent returns the CPU time that the process has used.
	Spent func() time.Duration

	limit atomic.Uint64 // the bits of a float64, in cores; 0 for none

	mu      sync.Mutex
	balance time.Duration
	spent   time.Duration
	readAt  int64
}

// Set sets the quota in cores, or 0 for none.
func (q *Quota) Set(cores float64) { q.limit.Store(math.Float64bits(cores)) }

// cores returns the quota, or unlimited if there is none.
func (q *Quota) cores(unlimited int) float64 {
	if q == nil || q.limit.Load() == 0 {
		return float64(unlimited)
	}
	return math.Float64frombits(q.limit.Load())
}

// overdrawn returns how long the process must stay idle to be within its share of the quota again, or 0.
func (q *Quota) overdrawn(now int64) time.Duration {
	cores := q.cores(0)
	if cores == 0 {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if elapsed := time.Duration(now - q.readAt); elapsed >= quotaReadEvery {
		spent, period := q.Spent(), cores*float64(quotaPeriod)
		balance := float64(q.balance-(spent-q.spent)) + cores*quotaShare*float64(elapsed)
		q.balance = time.Duration(max(-period, min(balance, period*(1-quotaShare)/2)))
		q.spent, q.readAt = spent, now
	}
	return time.Duration(float64(max(0, -q.balance)) / (cores * quotaShare))
}
