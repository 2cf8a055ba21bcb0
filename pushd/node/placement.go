package node

import (
	"context"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
)

// followPlacement has the store and the fleet apply the shards and pins of the keepers.
func (n *Node) followPlacement() {
	peers := n.member.Peers()
	if peers == nil {
		return
	}
	var applied *keeperapi.Placement
	region := n.cfg.Keeper.LabelMap()["region"]
	peers.OnPlacement(func(p *keeperapi.Placement) {
		if p != applied {
			applied = p
			n.inbox.Place(p)
			n.onAllLoops((*session.Table).RelayoutMail)()
			n.fleet.SetPins(region, p.OrEmpty().Regions, pinsOf(p))
		}
	})
	n.member.Use(func(*engine.Engine) func(context.Context) {
		ctx, cancel := context.WithCancel(context.Background())
		var confirming sync.WaitGroup
		confirming.Go(func() { n.confirmPlacements(ctx) })
		return func(context.Context) { cancel(); confirming.Wait() }
	})
}

func pinsOf(p *keeperapi.Placement) (pins partition.Pins) {
	for _, r := range p.OrEmpty().Rules {
		if i := slices.Index(p.Regions, r.Region); i >= 0 {
			pins = append(pins, partition.Pin{Prefix: r.Prefix, Region: partition.Region(i), Announced: r.Moving})
		}
	}
	return pins
}

// confirmPlacements tells the keepers when the node is ready for the next step of a move.
func (n *Node) confirmPlacements(ctx context.Context) {
	for confirmed := uint64(0); ; {
		others, changed := n.member.Peers().Others()
		if placed := others.Placement.OrEmpty().Revision + 1; placed != confirmed {
			n.fleet.AwaitPins(ctx)
			if n.inbox.Settle(ctx); ctx.Err() != nil {
				return
			}
			confirmed = placed
			n.keeper.follower.Announce(func(me *keeperapi.Peer) { me.Placed = placed })
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
