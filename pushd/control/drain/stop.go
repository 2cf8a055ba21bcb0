package drain

import (
	"context"
	"time"
)

const (
	// stopTimeMin is the length of a stop at the default window. Container runtimes kill a process after 10 s.
	stopTimeMin = 9 * time.Second
	// closingTime is the end of a stop, in which the node hands over its state and sends its last events.
	closingTime = 500 * time.Millisecond
)

// Deadline is the time by which a stop should have ended. It limits all waits for clients and back ends, but not the
// node's own work.
type Deadline struct{ at time.Time }

// NewDeadline returns the deadline of a stop that began at a time, with the knob drain.window.
func NewDeadline(began time.Time, window time.Duration) Deadline {
	return Deadline{began.Add(max(stopTimeMin, window*18/10))}
}

// ForClients returns the time from which the node waits for no client.
func (d Deadline) ForClients() time.Time { return d.at.Add(-closingTime) }

// ForBackEnds limits the waits for webhooks and API callers. Call it when the clients have gone. A node with too many
// connections for the deadline has outlived it by then, so its last events are not given up for it.
func (d Deadline) ForBackEnds(ctx context.Context) (context.Context, context.CancelFunc) {
	left := time.Until(d.at)
	if left < -2*closingTime {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, max(left, closingTime/2))
}

// BeforeStop drains a stopping node that still accepts connections. A load balancer needs several failed health checks
// to notice the stop, and an EventSource that it sends to a closed port never tries again.
//
// BeforeStop returns one and a half windows after began, when the node's health check began to fail. Each client is
// closed half a window after it was asked to leave. The result is the window for closing the clients that have arrived
// meanwhile.
func (d *Drainer) BeforeStop(ctx context.Context, began time.Time, window time.Duration) (rest time.Duration) {
	if deadline, ok := ctx.Deadline(); ok {
		window = min(window, time.Until(deadline)/3)
	}
	clients := d.c.Clients()
	if clients == 0 || window <= 0 {
		return max(0, window)
	}
	notice := window / 2
	asking := max(window-time.Since(began), window/5) // the steps before this one can take seconds
	ctx, stop := context.WithTimeout(ctx, asking+notice)
	o := &order{notice: func() time.Duration { return notice }, begin: time.Now(), of: clients, stop: stop, ended: make(chan struct{})}
	o.Rate = float64(clients) / asking.Seconds()
	d.mu.Lock()
	d.order = o
	d.mu.Unlock()
	go d.run(ctx, o) // ends with ctx
	defer d.Stop()
	<-ctx.Done()
	return window / 10
}

// closeCost is the CPU time to cut off one connection on a slow machine. Four fifths of it are in the kernel.
const closeCost = 30 * time.Microsecond

// AwaitClients returns when a stopping node has no clients left. It returns earlier if the node needs the rest of the
// time of ctx to cut off the remaining clients, and to flush its events and acknowledgements. cores is the CPU time
// that the event loops can use together.
func AwaitClients(ctx context.Context, cores float64, clients func() int64) {
	deadline, limited := ctx.Deadline()
	flushTime := time.Until(deadline) / 6
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for left := clients(); left > 0; left = clients() {
		cutOffTime := time.Duration(float64(left) * float64(closeCost) / cores)
		if limited && time.Until(deadline) <= cutOffTime+flushTime {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
