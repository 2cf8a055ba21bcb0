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
func New(r *conn.Records, meters *conn.Meters, groups *router.Members) Set {
	s := Set{
		Meter:   &Meter{conns: r, node: r.Node(), loop: r.Loop, queues: r.Queues, transits: transits{}},
		History: &History{conns: r, node: r.Node(), loop: r.Loop, traffic: meters.Traffic, writer: history.Writer{Log: meters.History}},
		Trace:   &Tracing{conns: r, node: r.Node(), tracer: meters.Tracer, queues: r.Queues},
		Tee:     &Tee{conns: r, node: r.Node(), tap: meters.Tap, loop: r.Loop, groups: groups},
	}
	if meters.Tap != nil {
		s.Tee.shard = meters.Tap.Loop(r.Loop.Index)
	}
	return s
}
