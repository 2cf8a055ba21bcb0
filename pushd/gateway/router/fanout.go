package router

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Route says where on this node a frame for many goes.
type Route struct {
	Everyone bool
	Group    uint32 // index; 0 if the group has no members
	Tag      recent.Tag
	Repeat   bool    // no member needs the message; see recent.Added
	On       LoopSet // for each of these loops, Dequeued must follow
}

// SendLogged is Send for a published message, which it adds to the group's log if there is one; see recent.Log.Append.
func (g *Groups) SendLogged(name []byte, msg slab.Ref, mark uint64) (slab.Ref, Route) {
	g.mu.RLock() // A joining connection either is in the route, or finds the message in the log.
	defer g.mu.RUnlock()
	g.Wanted.Published(name)
	route := g.enqueue(name)
	msg, added := g.Logs.ForMessage(name, msg).Append(msg, mark, route.On.Has)
	if route.Tag = added.Tag(); !added.Repeat {
		return msg, route
	}
	for loop := range g.loops {
		if route.On.Has(loop) {
			g.Dequeued(loop, route.Group)
		}
	}
	return msg, Route{Repeat: true}
}

// SendTurn is Send for a join or leave frame.
func (g *Groups) SendTurn(name []byte) Route {
	route := g.Send(name)
	g.Logs.Groups.Of(name).Turn()
	return route
}

// Send returns the route of a frame for a group, or for everybody if the name is empty.
func (g *Groups) Send(name []byte) Route {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.enqueue(name)
}

func (g *Groups) enqueue(name []byte) Route {
	e := g.find(name)
	route := Route{Everyone: len(name) == 0, Group: e.index, On: g.loopsOf(e)}
	for loop := range g.loops {
		if route.Everyone || route.On.Has(loop) {
			route.On.add(loop)
			g.queued[loop][route.Group%queuedBuckets].Add(1)
		}
	}
	return route
}

// queuedBuckets is the number of counters that the groups of a loop share.
const queuedBuckets = 1024

// Dequeued notes that a frame for a group, or for everybody if the index is 0, has left a loop's queue.
func (g *Groups) Dequeued(loop int, group uint32) { g.queued[loop][group%queuedBuckets].Add(-1) }

// Queued reports whether such a frame may be waiting in a loop's queue.
func (g *Groups) Queued(loop int, group uint32) bool {
	return g.queued[loop][group%queuedBuckets].Load() > 0
}
