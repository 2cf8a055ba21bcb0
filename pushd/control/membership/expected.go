package membership

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// UnknownNodes stands for the other nodes until the keepers have sent their first list.
const UnknownNodes = "(unknown nodes)"

// Expected returns the nodes that a fleet-wide request must reach, whether or not the engine is open. wait is false
// on a node that is leaving, because its links will not come back. The node must not stand alone.
func (m *Member) Expected() (nodes []string, wait bool) {
	others, _ := m.peers.Others()
	for _, p := range m.reachable(others.List) {
		nodes = append(nodes, p.ID)
	}
	if m.awaitsList(others) {
		nodes = append(nodes, UnknownNodes)
	}
	leaving, _ := m.c.Leaving()
	return nodes, !leaving
}

// awaitsList reports whether the keepers may still name other nodes for the first time. If they are connected and
// send no list within meetMax, the node is alone. So is a node whose embedded keeper starts a new fleet.
func (m *Member) awaitsList(others *keeperapi.Peers) bool {
	if others.Secret != "" {
		return false
	}
	return m.Apart(others) || !m.c.Node.Keeper.Embedded() && (time.Since(m.began) < meetMax || !m.Keepers().Connected)
}

// StoreListed reports whether the last known list of nodes has a store node, whether or not the engine is open.
func (m *Member) StoreListed() bool {
	if m.peers == nil {
		return false
	}
	others, _ := m.peers.Others()
	return slices.ContainsFunc(others.List, func(p keeperapi.Peer) bool { return p.Inbox > 0 && m.canReach(p) })
}

// Known returns the names of the listed and the recently dropped nodes.
func (m *Member) Known() []string {
	if m.peers == nil {
		return nil
	}
	nodes := m.Dropped()
	others, _ := m.peers.Others()
	for _, p := range others.List {
		nodes = append(nodes, p.ID)
	}
	return nodes
}
