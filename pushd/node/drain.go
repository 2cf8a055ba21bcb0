package node

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timeline"
	"github.com/pushfleet/pushfleet/internal/units"
)

// drainer sends clients to other nodes while this one goes on.
type drainer struct {
	mu    sync.Mutex
	order *drainOrder // nil: none is under way
}

// drainOrder is one drain; its fields do not change but for asked, which needs the lock.
type drainOrder struct {
	pushdapi.DrainOrder
	begin time.Time
	of    int64
	asked int64
	stop  context.CancelFunc
	ended chan struct{}
}

// drainEvery is how often some clients are asked to leave. If a loop was late, a second's
// worth at most is made up for.
const drainEvery = 50 * time.Millisecond

// Drain has clients connect elsewhere, at a pace: all of them, and then the node is not
// ready until Undrain, or as many as the order says. If one is under way nothing changes.
// by names the caller in the timeline.
func (n *Node) Drain(by string, o pushdapi.DrainOrder) (pushdapi.Drain, error) {
	if !n.upgrading.TryLock() { // a successor would know nothing of it
		return pushdapi.Drain{}, &pushdapi.Error{Status: http.StatusConflict, Code: "upgrade", Message: "an upgrade is in progress: try again when it has finished"}
	}
	defer n.upgrading.Unlock()
	if s := n.state.Load(); s != stateServing {
		return pushdapi.Drain{}, &pushdapi.Error{Status: http.StatusConflict, Code: "state", Message: "the node is " + stateNames[s] + " and cannot start a gradual drain"}
	}
	d := &n.drainer
	d.mu.Lock()
	again := d.order != nil
	if !again {
		o.Rate = cmp.Or(o.Rate, pushdapi.DrainRate)
		ctx, stop := context.WithCancel(context.Background())
		d.order = &drainOrder{DrainOrder: o, begin: time.Now(), of: n.clients(), stop: stop, ended: make(chan struct{})}
		if o.Connections > 0 {
			d.order.of = min(o.Connections, d.order.of)
		}
		go n.sendAway(ctx, d.order) // ended by Undrain, Stop, or with the last of some
		n.log.Info("asking clients to reconnect to other nodes", "connections", d.order.of, "rate", o.Rate)
		text := "drain started"
		if o.Connections > 0 {
			text = "rebalance started"
		}
		n.note(timeline.Event{Kind: timeline.KindDrain, Text: text, Detail: units.Plural(d.order.of, "client") + " to move", By: by})
	}
	d.mu.Unlock()
	now := n.Draining()
	now.Again = again
	return now, nil
}

// Undrain ends a drain and returns how far it had come. Who was asked to leave does so.
func (n *Node) Undrain(by string) pushdapi.Drain {
	was := n.Draining()
	if n.endDrain() {
		n.log.Info("stopped moving clients to other nodes", "asked", was.Asked, "connections", was.Connections)
		n.note(timeline.Event{Kind: timeline.KindDrain, Text: "drain ended", Detail: units.Plural(was.Connections, "client") + " still connected", By: by})
	}
	return was
}

// endDrain returns when no client is asked to leave any more.
func (n *Node) endDrain() (had bool) {
	n.drainer.mu.Lock()
	o := n.drainer.order
	n.drainer.order = nil
	n.drainer.mu.Unlock()
	if o == nil {
		return false
	}
	o.stop()
	<-o.ended
	return true
}

// Draining is how far a drain is.
func (n *Node) Draining() pushdapi.Drain {
	now := pushdapi.Drain{Node: n.cfg.NodeName, State: pushdapi.DrainNone, Connections: n.clients()}
	n.drainer.mu.Lock()
	defer n.drainer.mu.Unlock()
	if o := n.drainer.order; o != nil {
		now.State, now.Rate, now.Of, now.Asked, now.Seconds = pushdapi.DrainAll, o.Rate, o.of, o.asked, time.Since(o.begin).Seconds()
		if o.Connections > 0 {
			now.State = pushdapi.DrainSome
		}
	}
	return now
}

// clients is the number of connections but for the one that the node holds to itself.
func (n *Node) clients() int64 {
	open := n.shared.Open.Load()
	if n.probeUser != "" && n.shared.Router.Knows([]byte(n.probeUser)) {
		open--
	}
	return max(0, open)
}

// drained tells whether all clients are sent away.
func (n *Node) drained() bool {
	n.drainer.mu.Lock()
	defer n.drainer.mu.Unlock()
	return n.drainer.order != nil && n.drainer.order.Connections == 0
}

// word is the node's state for those who ask.
func (n *Node) word() string {
	s := n.state.Load()
	if s == stateServing && n.drained() {
		s = stateDraining
	}
	return stateNames[s]
}

var errDrained = errors.New("node is draining: pushctl undrain ends that")

// sendAway asks clients to leave at the pace of an order until ctx ends.
func (n *Node) sendAway(ctx context.Context, o *drainOrder) {
	defer close(o.ended)
	defer o.stop()
	if n.gatherCards(ctx); ctx.Err() != nil {
		return
	}
	tick := time.NewTicker(drainEvery)
	defer tick.Stop()
	for last, due, first := time.Now(), 1.0, 0; ; first++ {
		asked := n.askToLeave(ctx, first, n.share(o, int(due)))
		due -= float64(asked)
		n.drainer.mu.Lock()
		o.asked += int64(asked)
		if done := o.Connections > 0 && (o.asked >= o.of || n.clients() == 0); done && n.drainer.order == o {
			n.drainer.order = nil
		}
		on := n.drainer.order == o
		n.drainer.mu.Unlock()
		if !on {
			return
		}
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			due = math.Min(due+o.Rate*now.Sub(last).Seconds(), math.Max(1, o.Rate))
			last = now
		}
	}
}

// share is how many of those that are due the order still wants.
func (n *Node) share(o *drainOrder, due int) int {
	if o.Connections == 0 {
		return due
	}
	n.drainer.mu.Lock()
	defer n.drainer.mu.Unlock()
	return int(min(int64(due), o.of-o.asked))
}

// askToLeave has the loops ask so many clients, beginning with another one each time.
func (n *Node) askToLeave(ctx context.Context, first, due int) (asked int) {
	notice := n.knobs.drain.Get()
	for i := range n.loops {
		left := n.loops - i
		share := (due - asked + left - 1) / left
		if share <= 0 {
			continue
		}
		w, got := n.workers.All[(first+i)%n.loops], 0
		if w.Loop.Do(ctx, func() { got = w.Table.SendAway(share, notice) }) == nil {
			asked += got
		}
	}
	return asked
}
