package position

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// A client without ?gpos=, such as an EventSource, keeps only one position. The node keeps the positions of its groups
// and of the broadcasts in its stead, and puts their sum into that one position. sum_resume.go finds them again.
//
// The sum changes only while all those positions are known. A position without a sum covers no group.

// sumState is zero for a connection without a sum. The positions in groups are in router.Members.
//
//handover:state
type sumState struct {
	broadcasts recent.Position `handover:"95"`
}

// unknownPosition marks a subscription that belongs to the sum, but has no position yet.
const unknownPosition recent.Position = 1

// setSumState leaves the memory untouched for connections without a sum.
func (g *Subscriptions) setSumState(slot uint32, s sumState) {
	if g.sums[slot] != s {
		g.sums[slot] = s
	}
}

func (g *Subscriptions) hasSum(slot uint32, c *conn.Conn) bool {
	return output.MayHaveSum(c) && g.sums[slot] != sumState{}
}

// choosesPositions reports whether a client looks after its subscriptions itself, so that the sum leaves them out.
// Such a client may change them while it is offline. An EventSource cannot update the positions in its URL.
func choosesPositions(r *wire.Request) bool {
	return r.LostOnly || r.Proto != push.ProtoSSE && slices.ContainsFunc(r.Subscriptions, func(s wire.Subscription) bool { return s.Position != "" })
}

// beginSum decides whether a resumable connection has a sum. It needs none until there is something to cover, but only
// an EventSource has no other way to ask for one.
func (g *Subscriptions) beginSum(s *Start) {
	r, sum := s.request, wire.SumOf(s.position.Epoch)
	inGroups := len(s.assigned)+len(s.tracker.stored.FollowedGroups(s.users[0])) > 0 || len(r.Subscriptions) > 0 && !choosesPositions(r)
	if untouched := g.openBroadcasts().Untouched(); untouched && sum == 0 && !inGroups && r.Proto != push.ProtoSSE {
		return
	}
	g.loginSum = sum
	g.setSumState(s.slot, sumState{unknownPosition})
	g.out.StartSum(s.slot, sum)
}

// inSum reports whether a connection's sum covers a group.
func (g *Subscriptions) inSum(c *conn.Conn, group string) bool {
	index, _ := g.node.Router.GroupLookup([]byte(group))
	return g.covers(c, index)
}

func (g *Subscriptions) covers(c *conn.Conn, group uint32) bool {
	for member, position := range g.tracker.groups.Positions(c.Groups) {
		if member == group {
			return position != 0
		}
	}
	return false
}

// notePosition records the position that a subscription has reached without a message.
func (g *Subscriptions) notePosition(slot uint32, c *conn.Conn, r *subscription, p recent.Position) {
	if r.summed && g.hasSum(slot, c) {
		g.conns.Changed(slot)
		g.setPosition(slot, c, r.isGroup(recent.Broadcasts), r.group, p)
	}
}

func (g *Subscriptions) setPosition(slot uint32, c *conn.Conn, broadcasts bool, group uint32, p recent.Position) (summed bool) {
	if broadcasts {
		g.sums[slot].broadcasts = p
	} else {
		g.tracker.groups.SetPosition(group, c.Groups, uint64(p))
	}
	return g.updateSum(slot, c)
}

// updateSum reports whether the connection's sum is that of its current positions.
func (g *Subscriptions) updateSum(slot uint32, c *conn.Conn) (current bool) {
	if !g.hasSum(slot, c) || g.login != nil || g.tracker.resuming(slot) || g.sums[slot].broadcasts == unknownPosition {
		return false
	}
	sum := uint64(g.sums[slot].broadcasts)
	for _, position := range g.tracker.groups.Positions(c.Groups) {
		if position == uint64(unknownPosition) {
			return false
		}
		sum += position
	}
	g.out.SetSum(slot, sum&wire.SumMask)
	return true
}

// passMessage moves a connection past a message of a group, or a broadcast if the index is 0. It reports whether that
// has changed the sum.
func (g *Subscriptions) passMessage(slot uint32, c *conn.Conn, group uint32, msg slab.Ref) (moved bool) {
	if !g.hasSum(slot, c) && (group != 0 || !output.MayHaveSum(c)) { // the first broadcast begins a sum
		return false
	}
	p, stamped := recent.StampOf(g.node.Messages.Tail(msg))
	return stamped && (group == 0 || g.covers(c, group)) && g.setPosition(slot, c, group == 0, group, p)
}

// Offer queues the message of a fan-out, like output.Writer.Offer.
func (g *Subscriptions) Offer(slot uint32, c *conn.Conn, m GroupMessage) push.DropReason {
	return g.offer(slot, c, m.Msg, g.passMessage(slot, c, m.Group, m.Msg))
}

func (g *Subscriptions) offer(slot uint32, c *conn.Conn, msg slab.Ref, moved bool) push.DropReason {
	if moved {
		return g.out.OfferWithSum(slot, c, msg, g.tracker.states[slot].number())
	}
	return g.out.Offer(slot, c, msg, 0)
}

func (g *Subscriptions) handOverSum(slot uint32, d *handover.Conn) {
	g.sums[slot].saveFields(d)
	if c := g.conns.Conn(slot); g.hasSum(slot, c) {
		for _, position := range g.tracker.groups.Positions(c.Groups) {
			d.InSum = append(d.InSum, position)
		}
	}
}

func (g *Subscriptions) takeOverSum(c *conn.Conn, d *handover.Conn) {
	var s sumState
	s.restoreFields(d)
	g.setSumState(d.Slot, s)
	g.tracker.groups.SetPositions(c.Groups, d.InSum)
}
