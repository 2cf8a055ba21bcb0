package fleet

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
)

const (
	// locateMax is how long a lookup waits for other nodes.
	locateMax = time.Second
	// ownerLate is when a lookup asks all nodes, because an owner may have failed without being known as down.
	ownerLate = locateMax / 4
)

// Locate reports which of some users are connected to any node. unanswered are the nodes that may have one of the
// others. known is false while this node has not met its fleet.
func (f *Fleet) Locate(ctx context.Context, users []string) (online []bool, unanswered []string, known bool) {
	for _, user := range users {
		online = append(online, f.router.Present(user))
	}
	switch {
	case !slices.Contains(online, false):
		return online, nil, true
	case !f.linked.Load():
		return online, nil, !f.apart.Load()
	}
	done := make(chan struct{})
	l := &routing.Lookup{Users: users, Names: f.namesOf(users, nil), Online: online, Done: func() { close(done) }}
	f.lockedAndSend(func() { f.core.Locate(l) })
	f.gateway.Start()
	ended := func(wait time.Duration) bool {
		select {
		case <-done:
			return true
		case <-time.After(wait):
		case <-ctx.Done():
		}
		return false
	}
	if ended(ownerLate) {
		return l.Online, l.Unanswered(), true
	}
	f.lockedAndSend(func() { f.core.LocateEverywhere(l) })
	f.gateway.Start()
	ended(locateMax - ownerLate)
	f.do(func() { online, unanswered, known = slices.Clone(l.Online), l.Unanswered(), true })
	return online, unanswered, known
}
