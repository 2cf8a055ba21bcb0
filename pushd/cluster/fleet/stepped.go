package fleet

import (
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
	f.soon.Store(true)       // there is no timer to set
	f.offersSoon.Store(true) // offers wait for a tick, which is the harder case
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
	s.do(s.offerIfDue)
}

// Attach is Fleet.Attach for a node that has peers from the start.
func (s Stepped) Attach(r *router.Router, g Gateway, t *transit.Meter) {
	s.Fleet.Attach(r, g, t)
	s.core.SetHolding(standby{s.Fleet})
	r.Logs.SetInFleet(true)
}

// PassOn starts Fleet.PassOn, and returns a function that reports its end.
func (s Stepped) PassOn() (ended func() bool) {
	passed := s.passOn()
	return func() (ended bool) {
		s.do(func() { ended = passed() })
		return ended
	}
}
