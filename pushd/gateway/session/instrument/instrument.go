// Package instrument observes the connections of a loop: rates and latency, the message history, traces of single
// users, and the mirror for a tee. It never changes what a client receives.
package instrument

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
)

// Set holds the instruments of a loop, which are independent of each other.
type Set struct {
	Meter   *Meter
	History *History
	Trace   *Tracing
	Tee     *Tee
}

// New returns the instruments of a loop.
func New(r *conn.Records, groups *router.Members) Set {
	node := r.Node()
	s := Set{
		Meter:   &Meter{conns: r, node: r.Node(), loop: r.Loop, queues: r.Queues, transits: transits{}},
		History: &History{conns: r, node: r.Node(), loop: r.Loop, writer: history.Writer{Log: node.History}},
		Trace:   &Tracing{conns: r, node: r.Node(), queues: r.Queues},
		Tee:     &Tee{conns: r, node: r.Node(), loop: r.Loop, groups: groups},
	}
	if node.Tap != nil {
		s.Tee.shard = node.Tap.Loop(r.Loop.Index)
	}
	return s
}
