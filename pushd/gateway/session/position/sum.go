package position

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// A client without ?gpos=, such as an EventSource, keeps only one position. It has the same implicit subscriptions as
// in all_positions.go, but the node keeps their positions in its stead, and puts their sum into that one position.
// sum_resume.go finds them again.
//
// The sum changes only while all those positions are known. A position without a sum says nothing about groups, and
// leaves the gap to replay.Activity.

// sumState is zero for a connection without a sum. The positions in groups are in router.Members.
//
//handover:state
type sumState struct {
	broadcasts grouplog.Position `handover:"95"`
}

// unknownPosition marks a subscription that belongs to the sum, but has no position yet.
const unknownPosition grouplog.Position = 1

// setSumState leaves the memory untouched for connections without a sum.
func (g *GroupLogs) setSumState(slot uint32, s sumState) {
	if g.sums[slot] != s {
		g.sums[slot] = s
	}
}

func (g *GroupLogs) hasSum(slot uint32, c *conn.Conn) bool {
	return output.MayHaveSum(c) && g.sums[slot] != sumState{}
}

// choosesPositions reports whether a client looks after its subscriptions itself, so that the sum leaves them out.
// Such a client may change them while it is offline. An EventSource cannot update the positions in its URL.
func choosesPositions(r *wire.Request) bool {
	return r.LostOnly || r.Proto != push.ProtoSSE && slices.ContainsFunc(r.Subscriptions, func(s wire.Subscription) bool { return s.Position != "" })
}

// beginSum decides whether a resumable connection has a sum. It needs none until there is something to cover, but only
// an EventSource has no other way to ask for one.
func (g *GroupLogs) beginSum(s *Start, assigned bool) {
	r, sum := s.request, wire.SumOf(s.position.Epoch)
	inGroups := assigned || len(r.Subscriptions) > 0 && !choosesPositions(r)
	wanted := inGroups || r.Proto == push.ProtoSSE || g.node.Router.Activity.EverSent(grouplog.Broadcasts)
	if r.GroupPositions != nil || s.conn.Is(conn.FlagCheckUser) || sum == 0 && !wanted {
		return
	}
	g.login, g.loginSum = r, sum
	g.setSumState(s.slot, sumState{unknownPosition})
	g.out.StartSum(s.slot, sum)
}

// beginSumLate gives a sum to an open connection that is about to get its first assigned group. Without one, its client
// could not learn that it has lost the group in its absence.
func (g *GroupLogs) beginSumLate(slot uint32, c *conn.Conn) {
	if !output.MayHaveSum(c) || g.hasSum(slot, c) || g.tracker.admissions.inLogin || c.Is(conn.FlagCheckUser) {
		return
	}
	g.setSumState(slot, sumState{unknownPosition})
	g.addToSum(slot, c, grouplog.Broadcasts)
}

// addToSum is Assigned for a connection with a sum.
func (g *GroupLogs) addToSum(slot uint32, c *conn.Conn, group string) (resumes bool) {
	r := &groupReplay{name: group, implicit: true, summed: true, bySum: g.loginSum != 0}
	if g.login != nil && !r.bySum && slices.ContainsFunc(g.login.Subscriptions, func(s wire.Subscription) bool { return s.Group == group && s.Position != "" }) {
		index, _ := g.node.Router.GroupLookup([]byte(group))
		g.tracker.groups.SetPosition(index, c.Groups, uint64(unknownPosition))
		return false // Subscribe follows
	}
	g.start(slot, c, r, "")
	return r.bySum
}

// inSum reports whether a connection's sum covers a group.
func (g *GroupLogs) inSum(c *conn.Conn, group string) bool {
	index, _ := g.node.Router.GroupLookup([]byte(group))
	return g.covers(c, index)
}

func (g *GroupLogs) covers(c *conn.Conn, group uint32) bool {
	for member, position := range g.tracker.groups.Positions(c.Groups) {
		if member == group {
			return position != 0
		}
	}
	return false
}

// finishSum ends a login. Before a recall, the sum must stay that of the client, which may be owed a gap.
func (g *GroupLogs) finishSum(slot uint32, c *conn.Conn, recalls bool) {
	g.addToSum(slot, c, grouplog.Broadcasts)
	if g.loginSum != 0 {
		g.resumeBySum(slot)
	}
	g.login, g.loginSum = nil, 0
	if !recalls {
		g.updateSum(slot, c)
	}
}

// notePosition records the position that a subscription has reached without a message.
func (g *GroupLogs) notePosition(slot uint32, c *conn.Conn, r *groupReplay, p grouplog.Position) {
	if r.summed && g.hasSum(slot, c) {
		g.conns.Changed(slot)
		g.setPosition(slot, c, r.name == grouplog.Broadcasts, r.group, p)
	}
}

func (g *GroupLogs) setPosition(slot uint32, c *conn.Conn, broadcasts bool, group uint32, p grouplog.Position) (summed bool) {
	if broadcasts {
		g.sums[slot].broadcasts = p
	} else {
		g.tracker.groups.SetPosition(group, c.Groups, uint64(p))
	}
	return g.updateSum(slot, c)
}

// updateSum reports whether the connection's sum is that of its current positions.
func (g *GroupLogs) updateSum(slot uint32, c *conn.Conn) (current bool) {
	if !g.hasSum(slot, c) || g.login != nil || g.tracker.recalling(slot) || g.sums[slot].broadcasts == unknownPosition {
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
func (g *GroupLogs) passMessage(slot uint32, c *conn.Conn, group uint32, msg slab.Ref) (moved bool) {
	if !g.hasSum(slot, c) {
		return false
	}
	p, stamped := grouplog.StampOf(g.node.Messages.Tail(msg))
	return stamped && (group == 0 || g.covers(c, group)) && g.setPosition(slot, c, group == 0, group, p)
}

// Offer queues the message of a fan-out, like output.Writer.Offer.
func (g *GroupLogs) Offer(slot uint32, c *conn.Conn, m GroupMessage, pos uint32) push.DropReason {
	return g.offer(slot, c, m.Msg, pos, g.passMessage(slot, c, m.Group, m.Msg))
}

func (g *GroupLogs) offer(slot uint32, c *conn.Conn, msg slab.Ref, pos uint32, moved bool) push.DropReason {
	if moved {
		return g.out.OfferWithSum(slot, c, msg, g.tracker.states[slot].place().Number())
	}
	return g.out.Offer(slot, c, msg, pos)
}

// tellSum sends a sum that no message has carried. The output must be empty. It reports whether there is more to write.
func (g *GroupLogs) tellSum(slot uint32, c *conn.Conn) (more bool) {
	if !g.hasSum(slot, c) || !g.out.OwesSum(slot) || g.out.HasOutput(slot, c) || g.tracker.recalling(slot) {
		return false
	}
	g.out.Event(slot, c, protocol.Ping{Pos: g.tracker.tellPosition(slot, c)})
	return g.out.HasControl(slot)
}

func (g *GroupLogs) handOverSum(slot uint32, d *handover.Conn) {
	g.sums[slot].saveFields(d)
	if c := g.conns.Conn(slot); g.hasSum(slot, c) {
		for _, position := range g.tracker.groups.Positions(c.Groups) {
			d.InSum = append(d.InSum, position)
		}
	}
}

func (g *GroupLogs) takeOverSum(c *conn.Conn, d *handover.Conn) {
	var s sumState
	s.restoreFields(d)
	g.setSumState(d.Slot, s)
	g.tracker.groups.SetPositions(c.Groups, d.InSum)
}
