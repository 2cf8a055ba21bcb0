package nodes

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// place takes the placement from the replicated state.
func (p *Peers) place(now *keeperapi.Placement) {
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
