package membership

import (
	"maps"
	"os"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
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

// Apart reports whether receivers may be on other nodes. The node must not stand alone.
func (m *Member) Apart(others *keeperapi.Peers) bool {
	return len(others.List) > 0 || m.awaitsList(others)
}

// awaitsList reports whether the keepers may still name other nodes for the first time. If they are connected and
// send no list within meetMax, a node that has not joined with pushctl is alone. So is a node with an embedded keeper.
func (m *Member) awaitsList(others *keeperapi.Peers) bool {
	k := &m.c.Node.Keeper
	if others.Secret != "" || k.Embedded() {
		return false
	}
	session := m.Keepers()
	return k.IdentityDir != "" || !session.Connected || session.Since < meetMax.Seconds()
}

// ExpectsStore reports whether the fleet has a store node, even one that is down. Until the first complete list of
// nodes, however long that takes, the node must assume so, unless it is the first of its fleet.
func (m *Member) ExpectsStore() bool {
	if m.peers == nil {
		return false
	}
	others, _ := m.peers.Others()
	unknown := others.Secret == "" && !m.c.Node.Keeper.Embedded()
	return len(others.Stores) > 0 || unknown || others.Partial ||
		slices.ContainsFunc(others.List, func(p keeperapi.Peer) bool { return p.Inbox > 0 && m.canReach(p) }) // it may not be recorded yet
}

// UnusedStore returns the folder of a store on this node's disk if the node runs without --inbox although the
// fleet has no other store, and otherwise "".
func (m *Member) UnusedStore() string {
	store := m.Store(m.c.Node.Fleet.Shard)
	_, recorded := store.On(m.c.Node.NodeName)
	if m.c.Node.StateDir == "" || m.c.Node.Fleet.Inbox > 0 || m.ExpectsStore() && !(recorded && store.Copies == 1) {
		return ""
	}
	if _, err := os.Stat(m.supervisor.dir.store.Dir); err != nil {
		return ""
	}
	return m.supervisor.dir.store.Dir
}

// AbsentStores returns the names of a shard's store nodes if none of them serves it, and whether one of them runs.
func (m *Member) AbsentStores(shard string) (absent []string, running bool) {
	if m.peers == nil {
		return nil, false
	}
	others, _ := m.peers.Others()
	me, _ := m.peers.Known()
	for _, name := range slices.Sorted(maps.Keys(others.Stores)) {
		if others.Stores[name] == shard {
			absent = append(absent, name)
		}
	}
	serves := func(p keeperapi.Peer) bool { return slices.Contains(absent, p.ID) && p.SeenFrom(shard).Inbox > 0 }
	if serves(me) || slices.ContainsFunc(others.List, serves) {
		return nil, false
	}
	named := func(p keeperapi.Peer) bool { return slices.Contains(absent, p.ID) }
	return absent, named(me) || slices.ContainsFunc(others.List, named)
}

// LastReplica returns the only node that has a filled replica of a shard, if all other recorded nodes run without
// theirs. dir is the node's store directory, or its name in the manual if only that node knows it.
func (m *Member) LastReplica(shard string) (node, dir string) {
	store := m.Store(shard)
	if len(store.Replicas) < 2 || store.Source != "" {
		return "", ""
	}
	others, _ := m.peers.Others()
	me, _ := m.peers.Known()
	running := append(slices.Clone(others.List), me)
	var filled []string
	for _, r := range store.Replicas {
		i := slices.IndexFunc(running, func(p keeperapi.Peer) bool { return p.ID == r.Node })
		if i < 0 || r.From != "" {
			return "", ""
		}
		if r.Filling == 0 && running[i].SeenFrom(shard).Inbox > 0 {
			filled = append(filled, r.Node)
		}
	}
	switch {
	case len(filled) != 1:
		return "", ""
	case filled[0] == me.ID:
		return me.ID, m.supervisor.dir.store.Dir
	}
	return filled[0], "STATE/inbox"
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

// Stopped returns the hosts and store nodes that do not run at present, but that the keepers expect back. Such a
// node has no clients, but its disk may have a replica. The result is sorted.
func (m *Member) Stopped() []string {
	if m.peers == nil {
		return nil
	}
	others, _ := m.peers.Others()
	running, _ := m.Expected()
	excluded := slices.Concat(running, m.Dropped(), others.Removed, []string{m.c.Node.NodeName})
	recorded := slices.Concat(others.Hosts, slices.Collect(maps.Keys(others.Stores)))
	if m.c.Node.Fleet.NATS != "" { // the store's nodes hold no replicas, and may come and go
		recorded = slices.Clone(others.Hosts)
	}
	slices.Sort(recorded)
	return slices.DeleteFunc(slices.Compact(recorded), func(node string) bool { return slices.Contains(excluded, node) })
}
