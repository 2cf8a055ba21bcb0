package node

import (
	"github.com/pushfleet/pushfleet/pushd/control/admin"
	"github.com/pushfleet/pushfleet/pushd/store/maintain"
)

// storeMaintenance is nil on a node that can have no store.
func (n *Node) storeMaintenance() admin.Store {
	if n.inbox == nil {
		return nil
	}
	return maintain.New(maintain.Config{Store: n.inbox, Shard: n.cfg.Fleet.Shard, Engine: n.member.Engine, Dir: n.cfg.StateDir, Log: n.log})
}
