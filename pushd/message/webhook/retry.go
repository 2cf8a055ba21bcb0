package webhook

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// PauseMax is the longest pause between two attempts, unless the back end asks for more.
const PauseMax = 30 * time.Second

// Retry is the state of one request's attempts. The zero value is for a new request.
type Retry struct {
	Failures int
	Refusals int       // in a row
	since    time.Time // of the first of those refusals
}

// Failed records a failure, and returns the pause before the next attempt. It gives up once the back end has refused
// the request for limit, but never while the back end is unreachable or overloaded.
func (r *Retry) Failed(f *Failure, limit time.Duration) (pause time.Duration, giveUp bool) {
	pause = backoff.Delay(r.Failures, time.Second, PauseMax)
	pause = max(backoff.Between(pause/2, pause), f.After)
	r.Failures++
	if !f.Refused {
		r.Refusals = 0
		return pause, false
	}
	if r.Refusals == 0 {
		r.since = time.Now()
	}
	r.Refusals++
	return pause, time.Since(r.since) >= limit
}
