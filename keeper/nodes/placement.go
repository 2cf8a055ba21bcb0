package nodes

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// place takes the placement from the replicated state.
func (p *peers) place(now *keeperapi.Placement) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.placement, p.changed = now, p.changed || now != p.placement
}

// PlacementChanged sends the nodes the current placement.
func (d *Sessions) PlacementChanged() { d.wake() }

// Placement returns the placement, and how far the nodes are with it. Only the leader knows that.
func (d *Sessions) Placement() *keeperapi.PlacementStatus {
	s := &keeperapi.PlacementStatus{Placement: *d.cfg.State.Placement().OrEmpty(), Nodes: []keeperapi.PlacedNode{}}
	d.peers.mu.Lock()
	all := maps.Clone(d.peers.all)
	d.peers.mu.Unlock()
	for _, n := range d.cfg.State.Nodes() {
		p, linked := all[n.ID]
		if linked {
			s.Nodes = append(s.Nodes, keeperapi.PlacedNode{Node: n.ID, Region: p.Region, Shard: p.Shard, Replicas: p.SeenFrom(p.Shard).Inbox})
		}
		// A node without a session may be running, cut off from the keepers. A program without links does not count.
		if d.session(n.ID) == nil || linked && p.Placed != s.Revision+1 {
			s.Behind = append(s.Behind, n.ID)
		}
	}
	slices.Sort(s.Behind)
	return s
}

// learnStores takes the store nodes that a node knows from earlier leaders. They are not in the replicated state, because
// a new command would prevent a downgrade of the keepers. secret shows that the node's knowledge is about this fleet.
func (p *peers) learnStores(stores map[string]string, secret string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if secret == "" || secret != p.secret {
		return
	}
	for id, shard := range stores {
		_, listed := p.all[id] // a listed node has described itself
		_, known := p.replicas[id]
		if !listed && !known && len(p.replicas) < keeperapi.PeersMax && len(id)+len(shard) <= storeNameMax {
			p.replicas[id], p.changed = shard, true
			p.told.Set(nil) // the current frame would make this node forget the store
		}
	}
}

// forgetReplacedStores forgets the stopped store nodes of each shard that has all its replicas without them. Starting
// such a node again could bring back an outdated store. It needs the lock.
func (p *peers) forgetReplacedStores() {
	listed, complete := map[string]int{}, map[string]bool{}
	for _, peer := range p.all {
		if replicas := peer.SeenFrom(peer.Shard).Inbox; replicas > 0 {
			listed[peer.Shard]++
			complete[peer.Shard] = complete[peer.Shard] || listed[peer.Shard] >= replicas
		}
	}
	maps.DeleteFunc(p.replicas, func(id, shard string) bool {
		_, running := p.all[id]
		return !running && complete[shard]
	})
}

// storeNameMax is the length of the longest node name plus that of the longest shard name.
const storeNameMax = 128 + 32

// ReplicaOf returns the shard of a store node. It also knows a node that has stopped.
func (d *Sessions) ReplicaOf(id string) (shard string, known bool) {
	d.peers.mu.Lock()
	defer d.peers.mu.Unlock()
	shard, known = d.peers.replicas[id]
	return shard, known
}
