// Package placement applies the keepers' placement of name prefixes to the store's shards and to routing.
package placement

import (
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/cluster/follow"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/control/membership"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/shards"
)

// Placer applies the keepers' placement to the store and to routing, and confirms each step of a move.
type Placer struct {
	Member   *membership.Member
	Region   string // the label of this node
	Store    *shards.Store
	Fleet    *fleet.Fleet
	Follower *follow.Follower
	Relayout func() // tells the loops that Store.Layout has changed
}

// Follow must be called before the Member starts. It does nothing on a node that stands alone.
func (p Placer) Follow() {
	peers := p.Member.Peers()
	if peers == nil {
		return
	}
	var applied *keeperapi.Placement
	peers.OnPlacement(func(next *keeperapi.Placement) {
		if next == applied {
			return
		}
		applied = next
		p.Store.Place(next)
		p.Relayout()
		p.Fleet.SetPins(p.Region, next.OrEmpty().Regions, pinsOf(next))
	})
	p.Member.Go(func(ctx context.Context, _ *engine.Replica) { p.confirm(ctx, peers) })
}

func pinsOf(p *keeperapi.Placement) (pins partition.Pins) {
	for _, r := range p.OrEmpty().Rules {
		if i := slices.Index(p.Regions, r.Region); i >= 0 {
			pins = append(pins, partition.Pin{Prefix: r.Prefix, Region: partition.Region(i), Announced: r.Moving})
		}
	}
	return pins
}

// confirm tells the keepers when the node is ready for the next step of a move.
func (p Placer) confirm(ctx context.Context, peers *follow.Peers) {
	for confirmed := uint64(0); ; {
		others, changed := peers.Others()
		if placed := others.Placement.OrEmpty().Revision + 1; placed != confirmed {
			p.Fleet.AwaitPins(ctx)
			p.Store.Settle(ctx)
			if ctx.Err() != nil {
				return
			}
			confirmed = placed
			p.Follower.Announce(func(me *keeperapi.Peer) { me.Placed = placed })
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
