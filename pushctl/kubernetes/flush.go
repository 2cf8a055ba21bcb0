package kubernetes

import (
	"context"
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	flushDrainTime = 5 * time.Second  // in which the clients are asked to leave, as in a stop
	flushDrainMax  = 15 * time.Second // for them to leave; they stay if no other node serves
)

// drainer is the part of a node's admin API that flushEvents uses.
type drainer interface {
	Stats(context.Context) (*pushdapi.Stats, error)
	Drain(context.Context, pushdapi.DrainOrder) (pushdapi.Drain, error)
}

// flushEvents waits until a node's back ends have accepted all its events. A stop saves the remaining events in the state
// directory, which a pod without a volume then loses. The clients are moved first, because they would add further events.
func flushEvents(ctx context.Context, node drainer, timeout time.Duration) error {
	var drainBegan time.Time
	return retry(ctx, timeout, func(ctx context.Context) error {
		stats, err := node.Stats(ctx)
		if err != nil || len(stats.BackEnds()) == 0 {
			return err
		}
		clients := stats.Connections.Total
		if drainBegan.IsZero() {
			rate := max(pushdapi.DrainRate, float64(clients)/flushDrainTime.Seconds())
			if _, err := node.Drain(ctx, pushdapi.DrainOrder{Rate: rate}); err != nil {
				return err
			}
			drainBegan = time.Now()
		}
		if clients > 0 && time.Since(drainBegan) < flushDrainMax {
			return fmt.Errorf("%d clients are still connected", clients)
		}
		for _, events := range stats.BackEnds() {
			if events.Queued > 0 && !events.Gone {
				return fmt.Errorf("%s has not accepted %d events, which are lost with the pod: repair that back end", events.To, events.Queued)
			}
		}
		return nil
	})
}
