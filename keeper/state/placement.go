package state

import (
	"cmp"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Placement returns the shards and pinned prefixes, which must not be changed. It is nil for a fleet without any.
func (s *State) Placement() *keeperapi.Placement {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.placement
}

func (s *State) judgePlacement(c *command, b *keeperapi.PlacementChange) (commit, *keeperapi.Error) {
	next, no := s.placement.With(b, c.At)
	if no != nil {
		return nil, no
	}
	return func(t *turn) keeperapi.Result {
		s.placement = next
		switch b.Action {
		case keeperapi.PlaceAddShard:
			t.what = "add the shard " + b.Shard
		case keeperapi.PlaceBegin:
			t.what = fmt.Sprintf("begin to move %q to the shard %s, region %s", b.Prefix, cmp.Or(b.Shard, keeperapi.MainShard), cmp.Or(b.Region, "any"))
		default:
			t.what = fmt.Sprintf("%s the move of %q", b.Action, b.Prefix)
		}
		t.tell(keeperapi.Event{Kind: keeperapi.KindPlacement, Value: t.what})
		return keeperapi.Result{}
	}, nil
}

// takePlacement takes the placement of a backup, unless that would forget where messages are.
func (s *State) takePlacement(old *State) {
	if old.placement.OrEmpty().Revision > s.placement.OrEmpty().Revision && old.placement.Extends(s.placement) {
		s.placement = old.placement
	}
}
