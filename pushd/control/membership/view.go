package membership

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

// withView does nothing on a node that stands alone.
func (m *Member) withView(fn func(*view.View)) {
	if m.c.Fleet != nil {
		m.c.Fleet.View(fn)
	}
}

// Members is described at view.View.
func (m *Member) Members() (reachable, unreachable []string) {
	m.withView(func(v *view.View) { reachable, unreachable = v.Members() })
	return reachable, unreachable
}

// Reaches is described at view.View.
func (m *Member) Reaches(node string) (ok bool) {
	m.withView(func(v *view.View) { ok = v.Reaches(node) })
	return ok
}

// Dropped returns the nodes that no longer belong to the fleet, but may still have clients. A gateway is not among
// them: it sends its clients away when it is cut off, and copies the revocations before it serves again.
func (m *Member) Dropped() (nodes []string) {
	m.withView(func(v *view.View) {
		for _, d := range v.Dropped() {
			if !d.Gateway {
				nodes = append(nodes, d.ID)
			}
		}
	})
	return nodes
}

// dialEvery is the pause between connection attempts to silent nodes, and their timeout.
const dialEvery = 2 * time.Second

// dialSilentNodes tells the view which silent nodes refuse connections, until ctx is done.
func (m *Member) dialSilentNodes(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(dialEvery):
		}
		var silent []keeperapi.Peer
		m.withView(func(v *view.View) { silent = v.Silent() })
		var dialing sync.WaitGroup
		for _, p := range silent {
			dialing.Go(func() {
				refused := m.supervisor.system.refuses(ctx, p.Address)
				m.withView(func(v *view.View) { v.SetRefused(p.ID, refused) })
			})
		}
		dialing.Wait()
	}
}

func (s *system) refuses(ctx context.Context, address string) bool {
	if address == keeperapi.PeerElsewhere {
		return false
	}
	c, err := s.dial(ctx, "tcp", address)
	if err == nil {
		c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// Unreachable is described at conns.Conns.
func (m *Member) Unreachable(user string) (nodes []string, owner string) {
	_, nodes = m.Members()
	if m.c.Fleet != nil && user != "" {
		owner = m.c.Fleet.Owner(user)
	}
	return nodes, owner
}
