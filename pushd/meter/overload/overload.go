// Package overload decides when to refuse work: a [Budget] for publishes, a [Pipeline] for the unread requests of a
// connection, and a [Queue] for TLS handshakes. Without a limit, an overloaded node spends all its time on work for
// callers that have given up.
package overload

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// target is the wait in an overloaded queue.
	target = 250 * time.Millisecond
	// hold is how long an overload outlasts the last refusal, so that it covers the retries.
	hold = 5 * time.Second
	// rateWindow is the least time over which the rate of service is measured.
	rateWindow = time.Second

	// An overload begins when the queue has served only late entries for evidenceMin. The time between two
	// entries counts as at most evidenceStep, so a stall is no overload if the queue then catches up.
	evidenceMin  = 500 * time.Millisecond
	evidenceStep = 100 * time.Millisecond
)

// Queue watches the entries that wait for one resource. It has no limit until it is overloaded, so bursts pass.
// Times are ns of a monotonic clock. Its methods may be called from any goroutine.
type Queue struct {
	Patience time.Duration // an entry that has waited longer is late
	Crowd    int64         // so many entries may always wait, for any time

	waiting  atomic.Int64
	served   atomic.Int64 // since windowAt
	limit    atomic.Int64 // the entries that are served within target
	until    atomic.Int64 // when the overload ends
	evidence atomic.Int64

	mu       sync.Mutex
	lateAt   int64 // when the last late entry left
	windowAt int64
}

// Refuses reports whether a new entry must be refused. A refusal prolongs the overload.
func (q *Queue) Refuses(now int64) bool {
	if now >= q.until.Load() || q.waiting.Load() < max(q.Crowd, q.limit.Load()) {
		return false
	}
	q.until.Store(now + int64(hold))
	return true
}

// RefusesStale is Refuses for an entry that has already waited elsewhere. It calls waited only during an overload.
func (q *Queue) RefusesStale(now int64, waited func() time.Duration) bool {
	if now >= q.until.Load() || waited() <= target {
		return false
	}
	q.until.Store(now + int64(hold))
	return true
}

// Crowded reports whether at least Crowd entries wait.
func (q *Queue) Crowded() bool { return q.waiting.Load() >= q.Crowd }

// Entry is a place in a Queue. Exactly one of its methods must be called. They read the clock only if the queue
// was crowded.
type Entry struct {
	queue   *Queue
	crowded bool
	since   int64
}

// Join adds an entry that has waited since a time.
func (q *Queue) Join(since int64) Entry { return Entry{q, q.waiting.Add(1) >= q.Crowd, since} }

// Begin removes an entry whose work is about to begin. It returns false if the work should be skipped, because
// the entry is late in an overloaded queue.
func (e Entry) Begin(clock func() int64) bool {
	if e.remove(clock) {
		return false
	}
	e.queue.served.Add(1)
	return true
}

// Done removes an entry whose work is complete. It ignores the zero Entry.
func (e Entry) Done(clock func() int64) {
	if e.queue != nil {
		e.remove(clock)
		e.queue.served.Add(1)
	}
}

// Cancel removes an entry whose wait says nothing about the load. It ignores the zero Entry.
func (e Entry) Cancel() {
	if e.queue != nil {
		e.queue.waiting.Add(-1)
	}
}

// remove learns from the wait of an entry, and reports whether it is late in an overloaded queue.
func (e Entry) remove(clock func() int64) bool {
	q := e.queue
	if q.waiting.Add(-1); !e.crowded {
		q.evidence.Store(0)
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	now := clock()
	if elapsed := now - q.windowAt; elapsed >= int64(rateWindow) {
		q.limit.Store(int64(float64(q.served.Swap(0)) * float64(target) / float64(elapsed)))
		q.windowAt = now
	}
	if now-e.since <= int64(q.Patience) || !q.Crowded() {
		q.evidence.Store(0)
		return false
	}
	if q.evidence.Add(min(now-q.lateAt, int64(evidenceStep))) >= int64(evidenceMin) {
		q.until.Store(now + int64(hold))
	}
	q.lateAt = now
	return now < q.until.Load()
}
