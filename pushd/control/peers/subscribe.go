package peers

import (
	"context"

	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/store/shards"
)

// Subscriber does for the user of a test message what a login does for a real user.
type Subscriber struct {
	Fleet *fleet.Fleet  // nil on a node that stands alone
	Store *shards.Store // nil on a node that can have none
}

// Subscribe is described at selfprobe.Paths.
func (s Subscriber) Subscribe(ctx context.Context, user string, stored bool) bool {
	done := make(chan bool, 1)
	waits := false
	switch {
	case stored && s.Store != nil:
		waits = s.Store.Prepare([]string{user}, nil, func() { done <- true })
	case !stored && s.Fleet != nil && s.Fleet.Any():
		s.Fleet.Listen(user)
		waits = s.Fleet.Announce([]string{user}, nil, func(confirmed bool) { done <- confirmed })
	default:
		return false
	}
	if !waits {
		return true
	}
	select {
	case confirmed := <-done:
		return confirmed
	case <-ctx.Done():
		return false
	}
}
