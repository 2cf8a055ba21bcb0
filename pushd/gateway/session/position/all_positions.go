package position

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// A client that sends ?gpos= has implicit subscriptions: to broadcasts, and to each group that a token or a back end
// assigns to it. They resume from the logs like other subscriptions, but grant no membership. An application does not
// know of them, so they share the connection's gap instead of having one each.

// offersAllPositions reports whether the node accepts the ?gpos= of a request.
func (g *GroupLogs) offersAllPositions(c *conn.Conn, r *wire.Request) bool {
	return r.GroupPositions != nil && !c.Is(conn.FlagCheckUser)
}

// Assigned starts the implicit subscription to a group that a connection has just joined, if its client wants one.
// It reports whether the replay makes the group's last value unnecessary.
func (g *GroupLogs) Assigned(slot uint32, c *conn.Conn, group string) (resumes bool) {
	g.beginSumLate(slot, c)
	if g.hasSum(slot, c) {
		return g.addToSum(slot, c, group)
	}
	if !c.Is(conn.FlagAllPositions) {
		return false
	}
	position, subscribes := "", false
	if g.login != nil {
		at := slices.IndexFunc(g.login.Subscriptions, func(s wire.Subscription) bool { return s.Group == group })
		subscribes = at >= 0
		if subscribes && g.login.Subscriptions[at].Position != "" {
			return false // Subscribe follows
		}
		position = g.login.GroupPositions[group]
	}
	g.start(slot, c, &groupReplay{name: group, implicit: true}, position)
	return position != "" && !subscribes
}

// finishLogin starts the subscription to broadcasts, and withdraws the positions in groups that the connection lacks.
func (g *GroupLogs) finishLogin(slot uint32, c *conn.Conn) {
	g.Assigned(slot, c, grouplog.Broadcasts)
	for group := range g.login.GroupPositions {
		if g.replayOf(slot, group) == nil {
			g.Assigned(slot, c, group)
		}
	}
}

// BroadcastEnded continues the subscriptions that wait for a broadcast which has not visited their connection.
func (g *GroupLogs) BroadcastEnded() {
	for h := range g.starting {
		g.conns.MarkDirty(h.Slot())
	}
}

func (g *GroupLogs) noteConnectionGap(slot uint32) {
	for _, r := range g.starting[g.conns.Handle(slot)] {
		r.hadGap = true
	}
}

// restartImplicit is like restart. Its position frame is empty if the client must discard its position.
func (g *GroupLogs) restartImplicit(slot uint32, c *conn.Conn, r *groupReplay) {
	frame := protocol.GroupPosition{Group: r.name}
	isMember := r.reason == "replay"
	covered := r.hadGap && !r.placed
	if r.log.Exists() {
		joined := r.place.At
		frame.GroupPos = g.skipMissing(slot, c, r)
		covered = covered && r.place.At == joined
	}
	if isMember && !covered {
		g.tracker.incomplete(slot, c)
		g.noteConnectionGap(slot)
	}
	if r.summed && !r.log.Exists() { // without a sum, the client at least gets no gap while its groups are quiet
		g.out.SetSum(slot, 0)
	}
	if !r.summed || r.owesPosition {
		g.out.Event(slot, c, frame)
	}
	if isMember && r.name != grouplog.Broadcasts {
		g.afterGap(slot, r.name)
	}
}
