package router

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Route says where on this node a frame for many goes.
type Route struct {
	Everyone bool
	Group    uint32 // index; 0 if the group has no members
	Place    uint32 // see Activity.Key
	Tag      grouplog.Tag
	On       LoopSet // for each of these loops, Activity.Dequeued must follow
}

// SendLogged is Send for a published message, which it adds to the group's log if there is one; see
// grouplog.Log.Append.
func (g *Groups) SendLogged(name []byte, msg slab.Ref, mark uint64) (slab.Ref, Route) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	g.Wanted.Published(name)
	route := g.send(name)
	log := g.Logs.Of(name)
	if !log.Exists() { // a log that begins now must not continue the former position, unless it gets the message
		g.former.take(name)
		log = g.Logs.Of(name)
	}
	msg, route.Tag = log.Append(msg, mark, route.On.Has)
	if log.Exists() && route.Tag == 0 { // it may have ended just now
		g.former.take(name)
	}
	return msg, route
}

// Send notes a frame for a group, or for everybody if the name is empty.
func (g *Groups) Send(name []byte) Route {
	g.mu.RLock() // A joining connection either is in the route, or sees the activity.
	defer g.mu.RUnlock()
	return g.send(name)
}

// SendUnnoted is Send for a frame that a client may miss without getting a gap.
func (g *Groups) SendUnnoted(name []byte) Route {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.enqueue(name)
}

// SendGap is Send for a gap.
func (g *Groups) SendGap(name []byte) Route {
	if len(name) > 0 {
		return g.Send(name)
	}
	g.mu.RLock()
	defer g.mu.RUnlock()
	route := g.enqueue(nil)
	g.Activity.SentLoss(route.Place)
	return route
}

func (g *Groups) send(name []byte) Route {
	route := g.enqueue(name)
	g.Activity.Sent(name, route.Place)
	return route
}

func (g *Groups) enqueue(name []byte) Route {
	route := Route{Everyone: len(name) == 0, Place: g.Activity.Key(name)}
	e := g.find(name)
	route.Group, route.On = e.index, g.loopsOf(e)
	for loop := range g.loops {
		if route.Everyone || route.On.Has(loop) {
			route.On.add(loop)
			g.Activity.Enqueued(loop, route.Place)
		}
	}
	return route
}

// KnowsGroup reports whether a group has members on this node, or may have had members that can still resume.
func (r *Router) KnowsGroup(name []byte) bool {
	idx, _ := r.GroupLookup(name)
	return idx != 0 || r.Keeps() && r.Activity.RecentlyEmptied(name)
}
