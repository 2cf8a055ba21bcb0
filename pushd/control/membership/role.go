package membership

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
)

// Store returns the keepers' record of a shard, which is empty on a node that stands alone.
func (m *Member) Store(shard string) keeperapi.Store {
	if m.peers == nil {
		return keeperapi.Store{Shard: shard}
	}
	others, _ := m.peers.Others()
	return others.Record.Of(shard)
}

// Replicas returns the number of copies of the store that this node's directory serves: 1, 3, or 0 if it serves none.
func (m *Member) Replicas() int { return int(m.supervisor.replicas.Load()) }

// HasStore reports whether the node holds the store or a replica, or provides it on an external NATS.
func (m *Member) HasStore() bool {
	return m.Replicas() > 0 || m.c.Node.Fleet.Inbox > 0 && m.c.Node.Fleet.NATS != ""
}

// OwnsReplica reports whether the node's directory has the store or a replica, even if that is not open at present.
func (m *Member) OwnsReplica() bool {
	fleet := &m.c.Node.Fleet
	_, recorded := m.Store(fleet.Shard).On(m.c.Node.NodeName)
	return fleet.Inbox > 0 && fleet.NATS == "" && (recorded || m.peers == nil || m.Replicas() > 0)
}

func (s *supervisor) setRole(role storeplan.Role) {
	s.role = role
	s.replicas.Store(int32(role.Copies))
}

// wantsReplicaAddress reports whether the other replicas may need to connect to this node.
func (s *supervisor) wantsReplicaAddress() bool {
	return s.role.Copies > 1 || s.role.Spare || s.role.Recovering
}

// describe fills in the node's part in the store.
func (s *supervisor) describe(me *keeperapi.Peer, o keeperapi.StoreOffer) {
	me.Store, me.Inbox, me.Copies = o, s.role.Copies, ""
	me.Brings = s.role.Copies > 1 && o.Data == keeperapi.DataGrowing
	if o.External || s.role.Spare {
		me.Inbox = o.Inbox
	}
	if s.wantsReplicaAddress() && s.held != nil {
		me.Copies = s.held.Advertised
	}
}

func (s *supervisor) announce(o keeperapi.StoreOffer) {
	if s.peers != nil {
		s.follower.Announce(func(me *keeperapi.Peer) { s.describe(me, o) })
	}
}

// holders returns the other nodes, of which only those with a recorded replica are store nodes.
func (s *supervisor) holders(others *keeperapi.Peers) []keeperapi.Peer {
	if s.peers == nil {
		return nil
	}
	me, _ := s.peers.Known()
	return storeplan.Mask(others.Record, me, others.List)
}

// isHolder reports whether the other nodes count this one as a store node.
func (s *supervisor) isHolder(others *keeperapi.Peers) bool {
	if s.peers == nil {
		return true
	}
	me, _ := s.peers.Known()
	return slices.Contains(storeplan.Holders(others.Record.Of(me.Shard), append(slices.Clone(others.List), me)), me.ID)
}
