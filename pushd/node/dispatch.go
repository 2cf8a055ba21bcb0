package node

import (
	"context"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/dispatch"
)

// A node that dispatches asks cardsPerRound other nodes for their cards every cardsEvery.
const (
	cardsEvery    = time.Second
	cardsPerRound = 2
)

// buildDispatch has the node tell clients where to connect, if it knows its own address.
func (n *Node) buildDispatch() {
	if len(n.cfg.Advertise) == 0 {
		return
	}
	d := &dispatch.Dispatcher{Knobs: n.knobs.dispatch, RetryMS: n.knobs.session.RetryMS}
	if n.fleet != nil {
		d.Owner = n.fleet.Owner
	}
	d.Set(dispatch.Card{}, nil)
	n.cards.byNode = map[string]dispatch.Card{}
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

// cards holds the other nodes' cards. A node tells all others when its share of the clients changes,
// and asks only a few of them each second, so that an idle node's cost does not grow with the fleet.
type cards struct {
	mu     sync.Mutex
	byNode map[string]dispatch.Card
}

// updateCards stores some answers, and forgets the cards of some nodes.
func (n *Node) updateCards(answers map[string][]byte, forget func(node string) bool) {
	n.cards.mu.Lock()
	defer n.cards.mu.Unlock()
	maps.DeleteFunc(n.cards.byNode, func(node string, _ dispatch.Card) bool { return forget(node) })
	for _, text := range answers {
		var c dispatch.Card
		if json.Unmarshal(text, &c) == nil {
			n.cards.byNode[c.Node] = c
		}
	}
	n.shared.Dispatch.Set(n.card(), slices.Collect(maps.Values(n.cards.byNode)))
}

// gatherCards asks all nodes, and leaves out those that do not answer.
func (n *Node) gatherCards(ctx context.Context) {
	if n.shared.Dispatch == nil {
		return
	}
	answers, _ := n.asker.Ask(ctx, questionCard)
	if ctx.Err() == nil { // else they were not given the time
		n.updateCards(answers, func(string) bool { return true })
	}
}

// refreshCards asks the reachable nodes that have no card, and a few others, starting at an index.
func (n *Node) refreshCards(first int) {
	links := slices.DeleteFunc(n.links(), func(l pushdapi.Link) bool { return l.Silent })
	answers, stays := map[string][]byte{}, map[string]bool{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for i := range links {
		node := links[(first+i)%len(links)].Node
		n.cards.mu.Lock()
		_, known := n.cards.byNode[node]
		n.cards.mu.Unlock()
		if stays[node] = known && i >= cardsPerRound; !stays[node] {
			asking.Go(func() {
				text := n.asker.AskOne(context.Background(), node, questionCard)
				mu.Lock()
				defer mu.Unlock()
				answers[node] = text
			})
		}
	}
	asking.Wait()
	n.updateCards(answers, func(node string) bool { return !stays[node] })
}

// startDispatch keeps the cards current until the node stops.
func (n *Node) startDispatch() {
	if n.shared.Dispatch == nil {
		return
	}
	told := n.card()
	n.shared.Dispatch.Set(told, nil)
	n.running.Go(func() {
		for first := rand.IntN(1 << 20); ; first += cardsPerRound {
			if now := n.card(); now.Differs(&told) {
				text, _ := json.Marshal(now) // strings and numbers
				n.asker.Ask(context.Background(), noticeCard+string(text))
				told = now
			}
			n.refreshCards(first)
			select {
			case <-n.stop:
				return
			case <-time.After(cardsEvery):
			}
		}
	})
}
