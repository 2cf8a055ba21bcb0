package shards

import (
	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// startsAsSpare reports whether a joined host with --inbox is a gateway until it gets a replica. A host with a keeper is
// next in line while its shard lacks replicas, so it saves the memory for a gateway's names.
func (s *Store) startsAsSpare() bool {
	node := s.c.Node
	host, store := identity.Dir(node.Keeper.IdentityDir), s.c.Member.Store(node.Fleet.Shard)
	if _, holds := store.On(node.NodeName); host == "" || holds || node.Shadow || node.Fleet.NATS != "" {
		return false
	}
	return len(store.Replicas) == keeperapi.FleetKeepers || !host.HasKeeper()
}
