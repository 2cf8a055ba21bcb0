package routing

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// setRegions returns the new partitions, which this node owns until it moves them.
func (rt *routes) setRegions(own string, regions []string) (added []partition.ID) {
	rt.self.Region, rt.regions = own, regions
	for id := max(partition.ID(len(rt.owners)), partition.Everyone+1); id < partition.Region(len(regions)).First(); id++ {
		added = append(added, id)
	}
	if len(added) > 0 {
		rt.owners = append(rt.owners, slices.Repeat([]slot{rt.self.slot}, int(added[len(added)-1])+1-len(rt.owners))...)
		rt.self.owned += len(added)
	}
	rt.findResidents()
	rt.markStale()
	return added
}

// PinChanged reports that messages have begun to use the partitions of a region for further names. What these
// partitions know about earlier messages does not cover those names.
func (n *Node) PinChanged(r partition.Region) {
	for id := r.First(); id < (r + 1).First(); id++ {
		n.gateway.noteTrouble(id)
		n.standbys.offerAgain(id)
	}
}

// residents tells for each region which of the sorted members are in it. It is nil for a region without any.
type residents [][]bool

func (rt *routes) findResidents() {
	rt.residents = rt.residentsAmong(slices.Repeat([]bool{true}, len(rt.sorted)))
}

func (rt *routes) residentsAmong(members []bool) residents {
	all := make(residents, len(rt.regions))
	for r, region := range rt.regions {
		in := make([]bool, len(members))
		for i, p := range rt.sorted {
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
func (rt *routes) partitions(yield func(partition.ID) bool) {
	for id := range partition.ID(len(rt.owners)) {
		if id != partition.Everyone && !yield(id) {
			return
		}
	}
}

// ownRegionOf returns the residents of a partition's region, or nil if that is not this node's region.
func (rt *routes) ownRegionOf(id partition.ID) []bool {
	if r, pinned := id.Region(); pinned && int(r) < len(rt.regions) && rt.regions[r] == rt.self.Region {
		return rt.residents[r]
	}
	return nil
}

// partitionsOf returns nil for a region without pinned names.
func (rt *routes) partitionsOf(region string) (ids []partition.ID) {
	if r := slices.Index(rt.regions, region); r >= 0 {
		for i := range partition.ID(partition.PerRegion) {
			ids = append(ids, partition.Region(r).First()+i)
		}
	}
	return ids
}
