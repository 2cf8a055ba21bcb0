package node

import (
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/control/storage/maintain"
)

// storeMaintenance is nil on a node that can have no store.
func (n *Node) storeMaintenance() admin.Store {
	if n.inbox == nil {
		return nil
	}
	return maintain.New(maintain.Config{Store: n.inbox, Shard: n.cfg.Fleet.Shard, Engine: n.member.Engine, Dir: n.cfg.StateDir, Log: n.log,
		Ask: n.askAny, Removed: n.isRemoved})
}

// askAny asks a node of the fleet, which may be this one.
func (n *Node) askAny(ctx context.Context, node, question string) []byte {
	if node == n.cfg.NodeName {
		return n.answer(ctx, question)
	}
	return n.asker.AskOne(ctx, node, question)
}

func (n *Node) isRemoved(node string) bool {
	if n.member.Peers() == nil {
		return false
	}
	others, _ := n.member.Peers().Others()
	return slices.Contains(others.Removed, node)
}
