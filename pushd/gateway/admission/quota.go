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
	// period is the default of control groups. A loop may also save its assured share, or be in debt, for this time.
	period     = 100 * time.Millisecond
	quotaShare = 0.9
	quotaBurst = 0.5 // of a period's quota
)

// Quota compares the CPU time of the process with its quota. It is safe for concurrent use.
type Quota struct {
	// Spent returns the CPU time that the process has used.
	Spent func() time.Duration

	limit atomic.Uint64 // the bits of a float64, in cores; 0 for none

	mu     sync.Mutex
	budget budget
	spent  time.Duration
	pause  time.Duration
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
	if time.Duration(now-q.budget.refilledAt) >= sliceMax/2 { // reading the CPU time is a system call
		spent, perPeriod := q.Spent(), time.Duration(cores*float64(period))
		q.budget.balance -= spent - q.spent
		q.spent, q.pause = spent, q.budget.refill(now, cores*quotaShare, -perPeriod, time.Duration(float64(perPeriod)*quotaBurst))
	}
	return q.pause
}
