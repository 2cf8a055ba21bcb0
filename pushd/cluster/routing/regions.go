package routing

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// SetRegions names this node's region, and all regions that have partitions, by number. The list only grows.
// The members of a region own its partitions. While none of them can, any member does.
func (n *Node) SetRegions(own string, regions []string) {
	n.self.Region, n.regions = own, regions
	var added []partition.ID
	for id := max(partition.ID(len(n.owners)), partition.Everyone+1); id < partition.Region(len(regions)).First(); id++ {
		added = append(added, id)
	}
	if len(added) > 0 {
		n.owners = append(n.owners, slices.Repeat([]slot{n.self.slot}, int(added[len(added)-1])+1-len(n.owners))...)
		if n.self.owned += len(added); n.started {
			n.follow(n.self, added)
		}
	}
	n.findResidents()
	n.markStale()
	n.reroute()
}

// PinChanged reports that messages have begun to use the partitions of a region for further names. What these
// partitions know about earlier messages does not cover those names.
func (n *Node) PinChanged(r partition.Region) {
	for id, now := r.First(), n.host.Now(); id < (r + 1).First(); id++ {
		n.troubleAt[id], n.lastToGroup[id] = now, GroupMessage{At: now}
	}
}

// residents tells for each region which of the sorted members are in it. It is nil for a region without any.
type residents [][]bool

func (n *Node) findResidents() {
	n.residents = n.residentsAmong(slices.Repeat([]bool{true}, len(n.sorted)))
}

func (n *Node) residentsAmong(members []bool) residents {
	all := make(residents, len(n.regions))
	for r, region := range n.regions {
		in := make([]bool, len(members))
		for i, p := range n.sorted {
			in[i] = members[i] && p.Region == region
		}
		if slices.Contains(in, true) {
			all[r] = in
		}
	}
	return all
}

// owner returns a resident of the partition's region, or else one of the fallback members; nil stands for all.
func (all residents) owner(t partition.Table, id partition.ID, fallback []bool) int {
	if r, pinned := id.Region(); pinned && int(r) < len(all) && all[r] != nil {
		fallback = all[r]
	}
	if fallback == nil {
		return int(t[id%partition.Count])
	}
	return t.Owner(id%partition.Count, fallback)
}

// partitions yields the partitions that have an owner.
func (n *Node) partitions(yield func(partition.ID) bool) {
	for id := range partition.ID(len(n.owners)) {
		if id != partition.Everyone && !yield(id) {
			return
		}
	}
}
