package drain

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// evacuateWithin is the time in which all clients are asked to leave. They get no messages here meanwhile.
const evacuateWithin = 10 * time.Second

// Evacuate begins or ends asking all clients to leave, because the node cannot serve them. It leaves an operator's drain
// alone, and does not change the node's phase.
func (d *Drainer) Evacuate(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case on && d.evacuation == nil:
		ctx, stop := context.WithCancel(context.Background())
		d.evacuation = &order{notice: d.c.Notice.Get, stop: stop, ended: make(chan struct{})}
		d.evacuation.Rate = max(pushdapi.DrainRate, float64(d.c.Clients())/evacuateWithin.Seconds())
		go d.run(ctx, d.evacuation) // ended by the next case, or by Stop
	case !on && d.evacuation != nil:
		d.evacuation.stop()
		d.evacuation = nil
	}
}
