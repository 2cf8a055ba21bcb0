package keeperapi

import (
	"cmp"
	"slices"
)

// Check refuses a change that the running nodes could not carry out safely.
func (s *PlacementStatus) Check(c *PlacementChange) *Error {
	if c.Action == PlaceCancel {
		return nil
	}
	if len(s.Behind) > 0 {
		return placementError(CodePreflight, "the node %s has not confirmed the placement (%d unconfirmed in total): start or upgrade it, or drop it with pushctl nodes forget if it is gone", s.Behind[0], len(s.Behind))
	}
	storeNodes := func(shard string) []PlacedNode {
		return slices.DeleteFunc(slices.Clone(s.Nodes), func(n PlacedNode) bool { return n.Shard != shard || n.Replicas == 0 })
	}
	store := storeNodes(c.Shard)
	switch {
	case c.Action == PlaceFinish:
	case c.Shard != "" && len(storeNodes("")) == 0:
		return placementError(CodePreflight, "the main shard has no running node: start one with --inbox and without --shard")
	case c.Shard != "" && (len(store) == 0 || len(store) < store[0].Replicas):
		return placementError(CodePreflight, "the shard %s has %d running nodes: add a host with pushctl join --shard %[1]s, or start three nodes with --shard %[1]s --inbox 3, or one with --inbox 1", c.Shard, len(store))
	case c.Region == "":
	case !slices.ContainsFunc(s.Nodes, func(n PlacedNode) bool { return n.Region == c.Region }):
		return placementError(CodePreflight, "no node is in the region %.40q: start some with the label region=%.40[1]s", c.Region)
	default:
		if i := slices.IndexFunc(store, func(n PlacedNode) bool { return n.Region != c.Region }); i >= 0 {
			return placementError(CodePreflight, "the node %s of the shard %s is not in the region %s: choose a shard whose nodes are all there", store[i].Node, cmp.Or(c.Shard, MainShard), c.Region)
		}
	}
	return nil
}
