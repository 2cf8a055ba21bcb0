package drain

import (
	"context"
	"time"
)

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
