// Package testwait polls a condition until it holds. It also works in the virtual time of testing/synctest.
package testwait

import (
	"runtime"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// attemptMax is the most that one attempt counts towards the timeout, so that a stalled machine does not fail a test.
const attemptMax = 5 * time.Second

// A Poller rests for restFactor times as long as an attempt took, up to restMax. On a slow machine, it would
// otherwise take the processor from the work that it waits for.
const (
	restFactor = 10
	restMax    = 200 * time.Millisecond
)

// Poller says how long and how often a condition is checked.
type Poller struct {
	timeout      time.Duration
	first, limit time.Duration // of the interval
}

// For returns a Poller that checks every millisecond until the timeout.
func For(timeout time.Duration) Poller {
	return Poller{timeout: timeout}.Every(time.Millisecond)
}

// Every sets the interval between attempts. With 0, the Poller only yields the processor.
func (p Poller) Every(interval time.Duration) Poller {
	p.first = interval
	p.limit = interval
	return p
}

// SlowingTo doubles the interval after each attempt, up to limit. It suits expensive conditions.
func (p Poller) SlowingTo(limit time.Duration) Poller {
	p.limit = limit
	return p
}

// Reached calls ok on the caller's goroutine until it returns true, and reports whether it did so in time.
func (p Poller) Reached(ok func() bool) bool {
	var waited time.Duration
	last := time.Now()
	for retries := 0; !ok(); retries++ {
		if waited >= p.timeout {
			return false
		}
		interval := backoff.Delay(retries, p.first, p.limit)
		if interval > 0 {
			interval = max(interval, min(restFactor*time.Since(last), restMax))
		}
		runtime.Gosched()
		time.Sleep(interval)
		now := time.Now()
		waited += min(now.Sub(last), attemptMax)
		last = now
	}
	return true
}

// Until waits like Reached. After the timeout it fails the test, and prints what the details return.
func (p Poller) Until(t testing.TB, what string, ok func() bool, details ...func() string) {
	t.Helper()
	if p.Reached(ok) {
		return
	}
	for _, detail := range details {
		what += "\n" + detail()
	}
	t.Fatalf("did not happen within %s: %s", p.timeout, what)
}
