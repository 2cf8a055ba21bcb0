package overload

import "time"

const (
	// pipelineCrowd is the number of requests that may always wait on a connection.
	pipelineCrowd = 64
	// pipelineBurst is the number of requests that may wait while no further ones arrive, however slow the node is.
	pipelineBurst = 1024
	// pipelineLate is the wait from which a backlog that does not clear is an overload. It is longer than lateAfter,
	// because a publisher that limits its open requests also has a backlog that never clears.
	pipelineLate = 5 * time.Second
)

// Pipeline watches the requests that wait unread on one connection, where no Budget sees them.
//
// The connection is overloaded when its requests are late, and its backlog would not clear within waitMax. The oldest
// requests are then refused, down to those that can be served within target. Between two such cuts, all requests are
// served for a while, so that no flood stops the service. The zero value is ready for use by one goroutine.
type Pipeline struct {
	sampled time.Time // when the backlog was last read
	until   time.Time // when the overload ends
	excess  int64     // bytes that are still to be refused

	// The current measurement.
	began   time.Time // zero if there is none
	backlog int64     // bytes at its beginning
	served  int64     // bytes
	stuck   bool      // the result of the previous measurement
}

// Refuses reports whether the next request, of a size in bytes, must be refused. pipelined says that a further request
// was received. backlog returns the bytes that wait, with this request, and is called rarely.
func (p *Pipeline) Refuses(now time.Time, size int, pipelined bool, backlog func() int64) bool {
	due := pipelined && now.Sub(p.sampled) >= reviewEvery
	mayHaveCleared := !pipelined && !p.began.IsZero()
	if p.excess <= 0 && (due || mayHaveCleared) {
		p.sampled = now
		p.review(now, int64(size), backlog())
	}
	if p.excess > 0 && !pipelined { // with TLS, the backlog had more bytes than its requests
		p.excess = min(p.excess, backlog()-int64(size))
	}
	if p.excess > 0 {
		p.excess -= int64(size)
		p.until = now.Add(hold)
		return true
	}
	p.served += int64(size)
	return false
}

// review begins an overload after two measurements, because a stall can spoil one of them.
func (p *Pipeline) review(now time.Time, size, backlog int64) {
	overloaded := now.Before(p.until)
	crowd, window, late := int64(pipelineCrowd), pipelineLate/2, pipelineLate
	if overloaded {
		crowd, window, late = 1, reviewEvery, lateAfter
	}
	elapsed := now.Sub(p.began)
	switch {
	case backlog <= crowd*size:
		p.began, p.stuck = time.Time{}, false
		return
	case p.began.IsZero():
	case elapsed < window:
		return
	default:
		floods := overloaded || backlog+p.served > p.backlog || backlog > pipelineBurst*size
		stuck := floods && backlog > scale(p.served, late, elapsed) && scale(p.backlog-backlog, waitMax, elapsed) < backlog
		if stuck && (p.stuck || overloaded) {
			p.excess = backlog - max(size, scale(p.served, target, elapsed))
			p.began, p.sampled, p.stuck = time.Time{}, time.Time{}, false
			return
		}
		p.stuck = stuck
	}
	p.began, p.backlog, p.served = now, backlog, 0
}
