package client

import (
	"cmp"
	"context"
	"time"
)

const hangingAfter = time.Second // a handler with a full queue no longer holds up the other listeners

// listener is the queue of the connection's handlers, or of a subscription's. Client.mu guards it.
type listener struct {
	handlers *SubscriptionOptions
	call     func(context.Context, *job) (called bool, _ error)
	jobs     []*job    // unfinished, the running one first
	started  time.Time // of the running job
}

// job is a frame for one listener.
type job struct {
	frame frame
	turn  *turn
	gpos  string // of the listener's group after the frame
}

// drain runs the jobs of a listener until it has none, ctx ends or a handler fails.
func (c *Client) drain(ctx context.Context, l *listener, fail context.CancelCauseFunc) {
	c.mu.Lock()
	for len(l.jobs) > 0 && ctx.Err() == nil {
		j := l.jobs[0]
		l.started = time.Now()
		c.mu.Unlock()
		called, err := l.call(ctx, j)
		if err != nil {
			var open *line
			c.update(func() { open = c.line })
			if ctx.Err() == nil {
				c.reportOnLine(open, "handler", "error", 0)
			}
			fail(err)
			return
		}
		c.mu.Lock()
		l.jobs[0] = nil
		l.jobs = l.jobs[1:]
		j.turn.seen = j.turn.seen || called && l.handlers.OnMessage != nil
		c.finish(j.turn)
		c.changed.Broadcast()
	}
	c.mu.Unlock()
}

// makeRoom waits while a listener's queue is full, unless its handler hangs. The caller holds c.mu.
func (c *Client) makeRoom(ctx context.Context, l *listener) {
	for len(l.jobs) > inboxMax && ctx.Err() == nil {
		left := hangingAfter - time.Since(l.started)
		if left <= 0 {
			c.overflow(l)
			return
		}
		wake := time.AfterFunc(left, func() { c.update(func() {}) })
		c.changed.Wait()
		wake.Stop()
	}
}

// overflow replaces the waiting jobs of a listener with a gap, which takes the turn of the first. The caller holds c.mu.
func (c *Client) overflow(l *listener) {
	dropped := l.jobs[1:]
	gap := &job{frame: frame{Type: "gap", Gap: Gap{Reason: "overflow"}}, turn: dropped[0].turn}
	l.jobs = []*job{l.jobs[0], gap}
	for _, j := range dropped {
		gap.gpos = j.gpos
		gap.frame.list = cmp.Or(j.frame.list, gap.frame.list)
		if l.handlers.OnMessage != nil {
			j.turn.seen = true
			j.turn.lost = j.turn.lost || l.handlers.OnGap == nil
		}
		if j.turn != gap.turn {
			gap.turn.cover(j.turn)
			c.finish(j.turn)
		}
	}
}
