package fleet

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
)

// locateMax is how long a lookup waits for other nodes.
const locateMax = time.Second

// Locate reports which of some users are connected to any node. unanswered are the nodes that may have one of the
// others. known is false while this node has not met its fleet.
func (f *Fleet) Locate(ctx context.Context, users []string) (online []bool, unanswered []string, known bool) {
	for _, user := range users {
		online = append(online, f.router.Online([]byte(user)))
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
	late := time.NewTimer(locateMax)
	defer late.Stop()
	select {
	case <-done:
		return l.Online, l.Unanswered(), true
	case <-late.C:
	case <-ctx.Done():
	}
	f.do(func() { online, unanswered, known = slices.Clone(l.Online), l.Unanswered(), true })
	return online, unanswered, known
}
