package daemon

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// stopContext has a deadline that can move.
type stopContext struct {
	context.Context
	deadline atomic.Pointer[time.Time]
}

func (c *stopContext) Deadline() (time.Time, bool) { return *c.deadline.Load(), true }

func (c *stopContext) Err() error {
	if deadline, _ := c.Deadline(); c.Context.Err() != nil && time.Until(deadline) <= 0 {
		return context.DeadlineExceeded
	}
	return c.Context.Err()
}

// beginStop returns the context for the parts that stop. It ends after StopTimeout, but no sooner than a third of
// that time after the last progress, so that the later steps keep their time.
func (p *process) beginStop() (context.Context, context.CancelFunc) {
	began := time.Now()
	parent, cancel := context.WithCancelCause(context.Background())
	ctx := &stopContext{Context: parent}
	extend := func(by time.Duration) {
		ctx.deadline.Store(new(time.Now().Add(by)))
		p.Notify.Stopping(by + stopGrace)
	}
	extend(p.StopTimeout)
	remaining := p.remaining()
	go func() { // ends with ctx
		for {
			deadline, _ := ctx.Deadline()
			select {
			case <-ctx.Done():
				return
			case <-time.After(min(time.Second, time.Until(deadline))):
			}
			before := remaining
			remaining = min(remaining, p.remaining())
			switch {
			case remaining < before && time.Until(deadline) < p.StopTimeout/3:
				extend(p.StopTimeout / 3)
			case time.Until(deadline) <= 0:
				cancel(fmt.Errorf("timed out after %s", deadline.Sub(began).Round(100*time.Millisecond)))
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

func (p *process) remaining() int64 {
	if p.Remaining == nil {
		return 0
	}
	return p.Remaining()
}
