package membership

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

// How long a starting node waits for the keepers to accept its name: at most, and if they fail.
const (
	verdictMax     = 2 * time.Second
	verdictFailing = 300 * time.Millisecond
)

// awaitVerdict keeps the copy of a running node from disturbing that node's links, and an outdated copy of the store
// from serving.
func (m *Member) awaitVerdict(ctx context.Context) {
	if m.peers == nil || m.c.Successor || m.c.Node.Keeper.Embedded() && !m.supervisor.dir.inUse() {
		return
	}
	for begin := time.Now(); ctx.Err() == nil && time.Since(begin) < verdictMax; time.Sleep(5 * time.Millisecond) {
		s := m.follower.Session()
		others, _ := m.peers.Others()
		failing := s.Err != nil && !s.Connected && !m.c.Node.Keeper.Embedded() && time.Since(begin) > verdictFailing
		if s.Connected && (others.Current || !m.supervisor.dir.inUse()) || s.NameTaken != "" || failing {
			return
		}
	}
}

// exclusion returns why the node must stay out of the fleet, or nil.
func (m *Member) exclusion(others []keeperapi.Peer) *pushdapi.Problem {
	if m.peers == nil {
		return nil
	}
	if why := m.follower.Session().NameTaken; why != "" {
		return notReady(pushdapi.ProblemNameTaken, "the keepers rejected this node: %s", why)
	}
	if len(others) >= keeperapi.PeersMax { // the keepers' list is full, and this node is not in it
		return notReady(pushdapi.ProblemFleetFull, "the keepers already list %d nodes, which is their limit: stop a node, or start this one with --fleet off", keeperapi.PeersMax)
	}
	return nil
}

// unjoined returns a problem if the node has never learned who the other nodes are, and cannot ask the keepers.
func (m *Member) unjoined(others *keeperapi.Peers) *pushdapi.Problem {
	if session := m.Keepers(); m.peers == nil || !m.awaitsList(others) || session.Connected || session.Since < meetMax.Seconds() {
		return nil
	}
	return notReady(pushdapi.ProblemCannotJoin, "this node has never had a session with the keepers, so it knows no other node: check --keeper and --keeper-token-file")
}

// Identities returns the names by which the fleet owns its streams on an external NATS.
func (m *Member) Identities() (ids []string) {
	if name := m.c.Node.Fleet.Name; name != "" {
		ids = append(ids, name)
	} else if m.follower == nil {
		return []string{"standalone"}
	}
	if f := m.follower; f != nil && f.Session().Cluster != "" {
		ids = append(ids, f.Session().Cluster)
	}
	if m.peers != nil {
		if _, secret := m.peers.Known(); secret != "" { // outlives a recovery of the keepers
			sum := sha256.Sum256([]byte("pushfleet identity " + secret))
			ids = append(ids, hex.EncodeToString(sum[:8]))
		}
	}
	return ids
}

// notReady describes a problem that keeps the fleet's messages from this node's clients.
func notReady(code, format string, args ...any) *pushdapi.Problem {
	return &pushdapi.Problem{Code: code, Message: fmt.Sprintf(format, args...), NotReady: true}
}

// isolation announces whether the node is linked to another, and returns a problem if it has had no
// link for a while although other nodes have, or if it has lost its network.
func (m *Member) isolation(others *keeperapi.Peers) *pushdapi.Problem {
	if m.peers == nil {
		return nil
	}
	reachable, _ := m.Members()
	linked, keepers := len(reachable) > 0, m.Keepers().Connected
	if e := m.Engine(); e != nil && m.c.Node.Fleet.NATS != "" && len(m.reachable(others.List)) > 0 {
		_, err := e.External()
		linked = err == nil
	}
	m.follower.Announce(func(me *keeperapi.Peer) { me.Linked = linked })
	var isolation view.Isolation
	m.withView(func(v *view.View) {
		v.SetKeepers(keepers)
		isolation = v.CheckIsolation(linked, others.OnGateway)
	})
	switch isolation {
	case view.NoNetwork:
		return notReady(pushdapi.ProblemIsolated, "this node has lost all other nodes at once, and the keepers too: check its network and its keeper token; if the other hosts are down, restart this node to make it ready; if they are permanently lost, see pushctl recover --help")
	case view.NoMember:
		return notReady(pushdapi.ProblemIsolated, "this gateway reaches no member of the fleet, so it refuses publishes and asks its clients to leave: check its network; if the fleet was restored from a backup, replace this machine")
	case view.Unlinked:
		return notReady(pushdapi.ProblemIsolated, "the other nodes can reach each other, but not this node: check --fleet, --nats and the firewall")
	}
	return nil
}

// CutOffGateway reports whether the node is a gateway that cannot serve its clients. Unlike a member, it is never the
// last survivor of its fleet.
func (m *Member) CutOffGateway() bool {
	if m.peers == nil {
		return false
	}
	others, _ := m.peers.Others()
	p := m.Problem()
	return others.OnGateway && p != nil && p.NotReady
}

// IsGateway reports whether the node is a gateway of hosts, or has joined a fleet and has yet to learn its role.
func (m *Member) IsGateway() bool {
	if m.peers == nil {
		return false
	}
	others, _ := m.peers.Others()
	hasHost := slices.ContainsFunc(others.List, func(p keeperapi.Peer) bool { return !p.Gateway })
	return others.OnGateway && hasHost || m.c.Node.Keeper.IdentityDir != "" && m.awaitsList(others)
}

// Isolated reports whether the node's clients miss the messages of the other nodes.
func (m *Member) Isolated() bool {
	p := m.Problem()
	return p != nil && p.Code == pushdapi.ProblemIsolated
}

// Alone reports whether the node knows no other node.
func (m *Member) Alone() bool {
	if m.peers == nil {
		return true
	}
	others, _ := m.peers.Others()
	return len(others.List) == 0
}
