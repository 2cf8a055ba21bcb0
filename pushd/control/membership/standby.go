package membership

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/engine"
)

// A replacement may start while the keepers still list the dead node. So a surplus store node takes
// a replica after all, if another one leaves the list within standbyFor and stays away for vacantFor.
const (
	standbyFor = time.Minute
	vacantFor  = 10 * time.Second
)

// standby is the replica that a surplus store node has done without.
type standby struct {
	store  *engine.Store
	since  time.Time
	vacant time.Time // since when fewer than three other nodes have a replica
}

// fillVacancy gives a surplus store node its replica back, which the next adjustEngine opens.
func (m *Member) fillVacancy(others []keeperapi.Peer) {
	s := &m.standby
	switch {
	case s.store == nil:
	case m.keepWith(others) > m.c.Node.Fleet.Inbox:
		if s.vacant = (time.Time{}); time.Since(s.since) > standbyFor {
			s.store = nil
		}
	case s.vacant.IsZero():
		s.vacant = time.Now()
	case time.Since(s.vacant) >= vacantFor:
		m.c.Log.Info("a replica of the store is missing, so this node replaces it")
		m.store, s.store = s.store, nil
		m.store.Copies = copiesLater
		m.follower.Announce(func(me *keeperapi.Peer) { me.Inbox, me.Brings = m.c.Node.Fleet.Inbox, m.store.Brings() })
	}
}
