package drain

import (
	"context"
	"runtime"
	"time"
)

// closeCost is the CPU time to cut off one connection, most of it in the kernel.
const closeCost = 20 * time.Microsecond

// AwaitClients returns when a stopping node has no clients left. It returns earlier if the node needs the rest of the
// time of ctx to cut off the remaining clients, and to flush its events and acknowledgements.
func AwaitClients(ctx context.Context, clients func() int64) {
	deadline, limited := ctx.Deadline()
	flushTime := time.Until(deadline) / 6
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for left := clients(); left > 0; left = clients() {
		cutOffTime := time.Duration(left) * closeCost / time.Duration(runtime.GOMAXPROCS(0))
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
