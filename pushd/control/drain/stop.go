package drain

import (
	"context"
	"time"
)

// BeforeStop drains a stopping node that still accepts connections. A load balancer needs several failed health checks
// to notice the stop, and an EventSource that it sends to a closed port never tries again.
//
// The clients are asked during one window, and closed during the next. A balancer without health checks keeps sending
// more, so BeforeStop then returns in any case. Its result is the window for closing the remaining connections.
func (d *Drainer) BeforeStop(ctx context.Context, window time.Duration) (rest time.Duration) {
	if deadline, ok := ctx.Deadline(); ok {
		window = min(window, time.Until(deadline)/4)
	}
	clients := d.c.Clients()
	if clients == 0 || window <= 0 {
		return max(0, window)
	}
	ctx, stop := context.WithTimeout(ctx, 2*window)
	o := &order{notice: func() time.Duration { return window }, begin: time.Now(), of: clients, stop: stop, ended: make(chan struct{})}
	o.Rate = float64(clients) / window.Seconds()
	d.mu.Lock()
	d.order = o
	d.mu.Unlock()
	go d.run(ctx, o) // ended by Stop
	defer d.Stop()

	tick := time.NewTicker(interval)
	defer tick.Stop()
	lastReconnect := window * 3 / 2 // of the first clients
	for ctx.Err() == nil && (d.c.Clients() > 0 || time.Since(o.begin) < lastReconnect) {
		<-tick.C
	}
	return window / 5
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
