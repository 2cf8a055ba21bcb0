package fleet

import (
	"iter"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// Stepped is a fleet without goroutines or timers, for deterministic simulations. The simulation runs the state
// machines and the links itself, and passes the calls of routing.Host for connections on to Host.
type Stepped struct {
	*Fleet
	Host routing.Host
}

// NewStepped returns a fleet for a state machine whose clock shows now, and advances with time.Now. after calls a
// function later. Call Attach before anything else.
func NewStepped(c Config, core *routing.Node, v *view.View, now time.Duration, after func(time.Duration, func())) Stepped {
	f := New(c)
	f.core, f.view, f.after = core, v, after
	f.began = f.began.Add(f.now() - now)
	f.active.Store(true)
	f.soon.Store(true) // there is no timer to set
	return Stepped{f, host{f}}
}

// SetLinks replaces SetPeers.
func (s Stepped) SetLinks(links map[string]*link.Link) {
	peers := map[string]*peer{}
	for node, l := range links {
		peers[node] = &peer{Link: l, f: s.Fleet, node: node, member: true}
	}
	s.peers.Store(&peers)
	s.linked.Store(len(peers) > 0)
}

// Step passes the changes of the routing table on to the state machine.
func (s Stepped) Step() {
	s.do(func() {
		s.expireGroups()
		s.offerIfDue()
	})
}

// Attach is Fleet.Attach for a node that has peers from the start.
func (s Stepped) Attach(r *router.Router, g Gateway, t *transit.Meter) {
	s.Fleet.Attach(r, g, t)
	s.core.SetHolding(standby{s.Fleet})
	s.setInFleet(true)
}

// TakeOffer handles a record, and returns true, if the record belongs to HandOn.
func (s Stepped) TakeOffer(from string, record []byte) bool {
	if record[0] != kindOffer && record[0] != kindTaken {
		return false
	}
	s.do(func() { (*s.peers.Load())[from].onOffer(record) })
	return true
}

// HandOnSteps is HandOn for the idle users. It yields whenever it waits for another node.
func (s Stepped) HandOnSteps() iter.Seq[struct{}] {
	return func(yield func(struct{}) bool) {
		running := true
		s.handOn(s.router.IdleUsers, func(p *peer) bool {
			for limit := s.now() + s.offerTimeout(); running && s.now() < limit; running = yield(struct{}{}) {
				if len(s.offers) > 0 && (<-s.offers).node == p.node {
					return true
				}
			}
			return false
		})
	}
}
