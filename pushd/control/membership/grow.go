package membership

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// growthRetry is the pause after the store could not begin to grow.
const growthRetry = 5 * time.Second

// growth is the last attempt to go from one replica to three.
type growth struct {
	tried   time.Time
	problem *pushdapi.Problem
	reached map[string]bool // addresses of replicas, which accept no connections until the store opens
}

// Replicas is --inbox, or 1 while the first host of a fleet waits for two more.
func (m *Member) Replicas() int {
	if m.single.Load() {
		return 1
	}
	return m.c.Node.Fleet.Inbox
}

// onlyHost reports whether the node's identity lists a single keeper, and the node may hold the main shard.
func (m *Member) onlyHost() bool {
	state, err := identity.Dir(m.c.Node.Keeper.IdentityDir).State()
	return err == nil && len(state.Keepers) == 1 && m.c.Node.Fleet.Shard == ""
}

// restoring reports an unfinished restore or recovery, during which other replicas may be those of lost hosts.
func (m *Member) restoring() bool {
	_, err := os.Stat(filepath.Join(m.c.Node.StateDir, pushdapi.RestoringFile))
	return err == nil
}

// grow turns the single store into one of three replicas, which the next adjustEngine opens. The store is
// unavailable until all three have its messages, so grow waits until it can connect to the other two.
func (m *Member) grow(others []keeperapi.Peer) {
	if !m.single.Load() || time.Since(m.growth.tried) < growthRetry {
		return
	}
	if !m.store.RunsAlone(true) { // the predecessor began to grow during the upgrade
		m.becomeReplica()
		return
	}
	replicas := slices.DeleteFunc(slices.Clone(others), func(p keeperapi.Peer) bool { return p.Copies == "" || !m.Reaches(p.ID) })
	if m.keepWith(replicas) < m.c.Node.Fleet.Inbox || m.restoring() {
		m.growth = growth{}
		return
	}
	err := m.growth.dial(replicas)
	if err == nil {
		err = m.store.BeginGrowth()
	}
	if err != nil {
		m.growth.tried = time.Now()
		m.growth.problem = &pushdapi.Problem{Code: pushdapi.ProblemStoreNotGrown, Message: "the store still has one replica: " + err.Error()}
		return
	}
	m.becomeReplica()
}

func (m *Member) becomeReplica() {
	m.c.Log.Info("two more hosts have joined, so the store grows to three replicas")
	m.closeToReopen()
	replica := *m.store // users of the closed engine may still read the old value
	replica.Copies = copiesLater
	m.store = &replica
	m.growth = growth{}
	m.single.Store(false)
	m.follower.Announce(func(me *keeperapi.Peer) { me.Inbox, me.Brings = m.Replicas(), replica.Brings() })
}

func (g *growth) dial(replicas []keeperapi.Peer) error {
	if g.reached == nil {
		g.reached = map[string]bool{}
	}
	for _, p := range replicas {
		if g.reached[p.Copies] {
			continue
		}
		c, err := net.DialTimeout("tcp", p.Copies, dialEvery)
		if err != nil {
			return fmt.Errorf("cannot reach the replica on %s: %w; allow connections to %s in the firewall", p.ID, err, p.Copies)
		}
		c.Close()
		g.reached[p.Copies] = true
	}
	return nil
}
