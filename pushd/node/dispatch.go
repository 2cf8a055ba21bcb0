package node

import (
	"github.com/pushfleet/pushfleet/pushd/cluster/nodeinfo"
	"github.com/pushfleet/pushfleet/pushd/gateway/dispatch"
)

// buildDispatch lets the node direct clients to nodes, if it knows its own address.
func (n *Node) buildDispatch() {
	c := nodeinfo.Config{Others: n.asker, Self: n.card, Members: n.member.Members}
	if len(n.cfg.Advertise) > 0 {
		d := &dispatch.Dispatcher{Knobs: n.knobs.dispatch, RetryMS: n.knobs.session.RetryMS}
		if n.fleet != nil {
			d.Owner = n.fleet.Owner
		}
		d.Set(dispatch.Card{}, nil)
		n.shared.Dispatch, n.api.Dispatch, c.Dispatcher = d, d, d
	}
	n.nodeInfo = nodeinfo.New(c)
}

// card describes the present state of the node.
func (n *Node) card() dispatch.Card {
	c := dispatch.Card{Node: n.cfg.NodeName, Region: n.cfg.Keeper.LabelMap()["region"], Conns: n.clients()}
	for _, text := range n.cfg.Advertise {
		url, _ := dispatch.URL(text) // checked at the start
		c.URLs = append(c.URLs, url)
	}
	if c.Load = float64(c.Conns) / float64(n.knobs.session.ConnsMax.Get()); c.Load < 1 && n.readiness() == nil {
		c.Weight = n.knobs.dispatch.Weight.Get()
	}
	if s := n.figures.Last(); s != nil {
		c.Load = max(c.Load, s.Process.CPUPercent/100/float64(n.loops))
	}
	return c
}
