package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/dispatch"
)

// cardsEvery is how often a node that dispatches asks the others how they are.
const cardsEvery = time.Second

// buildDispatch has the node tell clients where to connect, if it knows its own address.
func (n *Node) buildDispatch() {
	if len(n.cfg.Advertise) == 0 {
		return
	}
	d := &dispatch.Dispatcher{Knobs: n.knobs.dispatch, RetryMS: n.knobs.session.RetryMS}
	d.Set(dispatch.Card{}, nil)
	n.shared.Dispatch, n.publish.Dispatch = d, d
}

// card is how the node is now.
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

// gatherCards leaves out who does not answer.
func (n *Node) gatherCards(ctx context.Context) {
	if n.shared.Dispatch == nil {
		return
	}
	var others []dispatch.Card
	answers, _ := n.asker.Ask(ctx, questionCard)
	if ctx.Err() != nil { // they were not given the time
		return
	}
	for _, text := range answers {
		var c dispatch.Card
		if json.Unmarshal(text, &c) == nil {
			others = append(others, c)
		}
	}
	n.shared.Dispatch.Set(n.card(), others)
}

// startDispatch keeps the cards current until the node stops.
func (n *Node) startDispatch() {
	if n.shared.Dispatch == nil {
		return
	}
	n.shared.Dispatch.Set(n.card(), nil)
	n.running.Go(func() {
		for {
			n.gatherCards(context.Background())
			select {
			case <-n.stop:
				return
			case <-time.After(cardsEvery):
			}
		}
	})
}
