package overload

import (
	"sync"
	"time"
)

const (
	// refusalsPerServed is enough for twice the peak load, as long as two thirds of the peak are served. A refusal can
	// cost a third of a served request, so more would take most of the CPU time.
	refusalsPerServed = 2
	// creditMax, in sizes of the budget, covers the requests that arrive during a stall of about a second.
	creditMax = 6
	// floodFor ends a flood by time, because delayed callers send too little to show whether it continues.
	floodFor = 30 * time.Second
)

// refusals decides when a Budget responds to refused requests: at once, unless they are a flood. Callers that retry
// at once would otherwise leave no CPU time for the admitted work, or for the links between nodes.
type refusals struct {
	mu       sync.Mutex
	credit   int64 // bytes that may be refused before a flood begins
	floodEnd time.Duration
	next     time.Duration // when the last delayed refusal is due
}

// earn adds the credit for served bytes, to a budget of a size.
func (r *refusals) earn(now time.Duration, served, size int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	most := creditMax * size
	if now < r.floodEnd { // a flood that continues must be noticed before it harms the admitted work
		most = refusalsPerServed * size
	}
	r.credit = min(r.credit+refusalsPerServed*served, most)
}

func (r *refusals) endFlood() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.floodEnd = 0
}

// delay returns how long a refusal must wait, which is at most hold. floodRate is in bytes per second.
func (r *refusals) delay(now time.Duration, bytes, floodRate int64) time.Duration {
	const step = 5 * pollEvery // delayed refusals share a wake-up
	r.mu.Lock()
	defer r.mu.Unlock()
	if now >= r.floodEnd {
		if r.credit >= bytes {
			r.credit -= bytes
			return 0
		}
		r.floodEnd = now + floodFor
	}
	due := max(r.next, now-lateAfter) + time.Duration(bytes)*time.Second/time.Duration(floodRate)
	r.next = min(due, now+hold)
	return max(0, r.next.Truncate(step)-now)
}
