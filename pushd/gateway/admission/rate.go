package admission

import "time"

const (
	rateWindow = 500 * time.Millisecond // several periods of a CPU quota
	// rateStepMax limits the time between two observations that counts, so that a stall does not look like a low rate.
	rateStepMax = 200 * time.Millisecond
	// rateAgeMax is the time without a queue after which a rate says nothing about the next storm.
	rateAgeMax = 10 * time.Second
)

// rate measures how fast a queue is served. Only the time in which logins wait counts, because an idle loop could
// serve more than it does.
type rate struct {
	known     bool
	perSecond float64

	observedAt int64
	elapsed    time.Duration // in the current window
	served     int
}

// resume is called when a login begins to wait in an empty queue.
func (r *rate) resume(now int64) {
	if now-r.observedAt > int64(rateAgeMax) {
		*r = rate{}
	}
	r.observedAt = now
}

// observe is called while logins wait.
func (r *rate) observe(now int64, served int) {
	r.elapsed += min(time.Duration(now-r.observedAt), rateStepMax)
	r.observedAt = now
	r.served += served
	if r.elapsed < rateWindow {
		return
	}
	sample := float64(r.served) / r.elapsed.Seconds()
	if r.known {
		sample = (sample + r.perSecond) / 2
	}
	*r = rate{known: true, perSecond: sample, observedAt: now}
}
