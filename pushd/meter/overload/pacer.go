package overload

import (
	"sync"
	"time"
)

const (
	// refusalsPerServed is enough for twice the load that a node sustains, while it serves 80 % of that peak. If it serves
	// less, refusals are too costly to be quick.
	refusalsPerServed = 1.5
	// floodRate is the least number of refusals per second and core. It also applies once the delay exceeds floodDelay:
	// refusals are then slow anyway, and a low rate leaves more time for accepted work.
	floodRate  = 4_000
	floodDelay = time.Second
	// pacerBurst is the time for which unused refusals are saved up.
	pacerBurst = 2 * time.Second
	// delayStep lets delayed refusals share a wake-up.
	delayStep = 10 * time.Millisecond
)

// Pacer limits the CPU time that refusals take. Callers that retry at once would otherwise leave none for the
// accepted work, or for the links between nodes. Its methods may be called from any goroutine.
type Pacer struct {
	CPU *CPU

	mu   sync.Mutex
	next int64 // when the last refusal is due
}

// Delay returns how long a refusal must wait: 0 within the rate, and at most 5 s. now is in ns of a monotonic clock,
// and served is the number of accepted calls per second. A refusal counts once for each PlaceBytes of its data,
// because the node has had to read and parse them.
func (p *Pacer) Delay(now int64, served float64, bytes int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	rate := floodRate * p.CPU.Cores() / float64(max(1, bytes/PlaceBytes))
	if p.next-now <= int64(floodDelay) {
		rate = max(rate, refusalsPerServed*served)
	}
	interval := int64(float64(time.Second) / rate)
	p.next = min(max(p.next, now-int64(pacerBurst))+interval, now+int64(hold))
	return max(0, time.Duration(p.next).Truncate(delayStep)-time.Duration(now))
}
