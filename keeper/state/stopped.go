package state

import (
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Stopped are the nodes that took their leave after since and have not come back, by
// name, as far as events are remembered. Those that somebody forgot are not among them.
func (s *State) Stopped(since keeperapi.Time) []keeperapi.StoppedNode {
	s.mu.RLock()
	defer s.mu.RUnlock()
	left, versions := map[string]keeperapi.StoppedNode{}, map[string]string{}
	for i := range s.ring.events {
		switch e := &s.ring.events[i]; {
		case e.Kind == keeperapi.KindNodeJoined:
			versions[e.Node] = e.Value
			delete(left, e.Node)
		case e.Kind == keeperapi.KindNodeLeft && e.Who != "":
			delete(left, e.Node)
		case e.Kind == keeperapi.KindNodeLeft && e.At > since:
			left[e.Node] = keeperapi.StoppedNode{ID: e.Node, Version: versions[e.Node], At: e.At}
		}
	}
	out := make([]keeperapi.StoppedNode, 0, len(left))
	for id, n := range left {
		if s.nodes[id] == nil {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b keeperapi.StoppedNode) int { return strings.Compare(a.ID, b.ID) })
	return out
}
