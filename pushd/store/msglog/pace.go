package msglog

import (
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
)

const (
	paceDivisor    = 32 // of the memory limit, which gives bytes per second
	halvingsMax    = 4  // the rate halves for each eighth by which the heap exceeds the limit
	paceBurst      = 250 * time.Millisecond
	heapCheckEvery = 10 * time.Millisecond
)

// pacer slows writes down while the live heap exceeds three quarters of the runtime's memory limit.
//
// The NATS file store keeps each block in the heap for 10 s after its last use, and has no setting to limit that.
// Paced writes add less than a third of the limit in that time. A write that displaces an old message also loads that
// block, so the rate falls further above the limit. Writes never stop, because the heap may be full for another reason.
type pacer struct {
	heap  func() (live, limit uint64)
	paced atomic.Uint64 // writes that were admitted at a limited rate

	mu      sync.Mutex
	checked time.Time
	rate    float64   // bytes per second, or 0 for no limit
	paidAt  time.Time // when the rate has made up for all admitted writes
}

// admit reports whether size bytes may be written now, and counts them if so.
func (p *pacer) admit(now time.Time, size int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.checked) >= heapCheckEvery {
		p.checked, p.rate = now, 0
		if live, limit := p.heap(); live > limit/4*3 {
			eighthsAbove := 8 * (max(live, limit) - limit) / max(limit, 1)
			p.rate = float64(limit / paceDivisor >> min(eighthsAbove, halvingsMax))
		}
	}
	if p.rate == 0 {
		return true
	}
	owed := max(p.paidAt.Sub(now), 0)
	cost := time.Duration(float64(size) / p.rate * float64(time.Second))
	if owed > 0 && owed+cost > paceBurst {
		return false
	}
	p.paidAt = now.Add(owed + cost)
	p.paced.Add(1)
	return true
}

// runtimeHeap returns the bytes that survived the last garbage collection, and the limit that gc.memory_limit sets.
func runtimeHeap() (live, limit uint64) {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64(), s[1].Value.Uint64()
}
