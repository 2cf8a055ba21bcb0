package routing

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// early is what a node has done while it knew that there are other nodes, but had no members yet.
// That lasts a moment after a restart, or as long as the node cannot join.
type early struct {
	expecting bool
	alone     map[partition.ID]bool // had messages that reached only this node
	unheard   map[partition.ID]bool // gained receivers that no owner knew of
}

// ExpectMembers says whether there are other nodes that SetMembers has yet to name.
func (n *Node) ExpectMembers(expect bool) {
	if expect = expect && len(n.byName) == 1; expect && !n.expecting {
		n.alone, n.unheard = map[partition.ID]bool{}, map[partition.ID]bool{}
	}
	n.expecting = expect
}

// reportUnsent tells the first members which messages they lack.
func (n *Node) reportUnsent() {
	if n.expecting && len(n.byName) > 1 {
		n.expecting = false
		n.noteLost(slices.Sorted(maps.Keys(n.alone)))
		n.reportLost()
	}
}

// reportUnheard gives the early receivers a gap, once the owners know of them.
func (n *Node) reportUnheard() {
	if len(n.unheard) > 0 && !n.expecting && n.unmet == 0 {
		n.host.Missed(slices.Sorted(maps.Keys(n.unheard)))
		n.unheard = nil
	}
}
