package position

import (
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// This file starts the subscriptions to groups and to broadcasts. A client either keeps their positions itself, with
// ?gpos= and ?subscribe=, or has the node keep them in a sum (sum.go).

// Subscribe starts a subscription to a group. The connection has tried to join the group; refusal says why it is no member.
func (g *Subscriptions) Subscribe(slot uint32, c *conn.Conn, s wire.Subscription, refusal string) {
	if r := g.toGroup(slot, s.Group); r != nil && r.log.Exists() {
		r.owesPosition = r.implicit
		r.implicit = r.bySum || r.uncovered
		return
	}
	if s.Position == "" && g.login != nil {
		s.Position = g.login.GroupPositions[s.Group]
	}
	r := &subscription{name: recent.Name{Text: s.Group}, reason: refusal}
	if g.login != nil && g.hasSum(slot, c) {
		r.summed = refusal == "" && (!choosesPositions(g.login) || g.inSum(c, s.Group))
		r.bySum = r.summed && g.loginSum != 0
	}
	r.uncovered = g.loginResumes() && refusal == "" && s.Position == "" && !r.bySum && !g.login.LostOnly
	r.implicit = r.bySum || r.uncovered
	r.owesPosition = r.implicit
	g.start(slot, c, r, s.Position)
}

// Assigned starts the implicit subscription to a group that a connection has just joined, or to broadcasts. It reports
// whether the replay makes the group's last value unnecessary.
func (g *Subscriptions) Assigned(slot uint32, c *conn.Conn, group string) (resumes bool) {
	if group != recent.Broadcasts {
		g.needSum(slot, c)
	}
	summed := g.hasSum(slot, c)
	if !summed && !c.Is(conn.FlagAllPositions) {
		return false
	}
	r := &subscription{name: recent.Name{Text: group}, implicit: true, summed: summed, bySum: summed && g.loginSum != 0}
	position, subscribes := "", false
	if g.login != nil {
		at := slices.IndexFunc(g.login.Subscriptions, func(s wire.Subscription) bool { return s.Group == group })
		subscribes = at >= 0
		if subscribes && g.login.Subscriptions[at].Position != "" && !r.bySum { // Subscribe follows
			r.group, _ = g.node.Router.GroupLookup([]byte(group))
			g.notePosition(slot, c, r, unknownPosition)
			return false
		}
		position = g.login.GroupPositions[group]
		r.uncovered = g.loginResumes() && position == "" && !r.bySum
	}
	g.start(slot, c, r, position)
	return r.bySum || position != "" && !subscribes
}

// Cover takes a subscription into the sum when its group is also assigned. The client may end the subscription, and
// could then not learn that it has lost the group.
func (g *Subscriptions) Cover(slot uint32, c *conn.Conn, group string) {
	if !output.MayHaveSum(c) || g.login != nil || g.inSum(c, group) {
		return
	}
	r := g.toGroup(slot, group)
	if r == nil {
		g.Assigned(slot, c, group)
	} else if g.needSum(slot, c) {
		r.summed, r.owesPosition = true, true
		g.notePosition(slot, c, r, unknownPosition)
	}
}

// Restate sends the position of a group again, whose subscription a client has ended although it stays a member. The
// client has discarded the position, and could not learn without one that it has lost the group.
func (g *Subscriptions) Restate(slot uint32, c *conn.Conn, group string) {
	if !c.Is(conn.FlagAllPositions) { // Cover has taken the group into the sum
		return
	}
	if r := g.toGroup(slot, group); r != nil {
		r.owesPosition = true
		return
	}
	g.Assigned(slot, c, group)
}

// needSum begins a sum, without which a client could not learn that it has lost a group. It reports whether there is one.
func (g *Subscriptions) needSum(slot uint32, c *conn.Conn) bool {
	if output.MayHaveSum(c) && !g.hasSum(slot, c) && !c.Is(conn.FlagCheckUser) {
		g.setSumState(slot, sumState{unknownPosition})
		if g.login == nil { // a login ends with the broadcasts
			g.Assigned(slot, c, recent.Broadcasts)
		}
	}
	return g.hasSum(slot, c)
}

// loginResumes reports whether a login is under way whose client has sent a position.
func (g *Subscriptions) loginResumes() bool { return g.login != nil && g.login.Last != "" }

// openBroadcasts returns the log of broadcasts, which every resumable connection needs.
func (g *Subscriptions) openBroadcasts() recent.Log {
	if !g.broadcasts.Exists() {
		g.broadcasts = g.node.Router.Logs.Groups.Open(recent.Broadcasts, true)
	}
	return g.broadcasts
}

// start finds the place of a new subscription to a group. position is the client's, or empty.
func (g *Subscriptions) start(slot uint32, c *conn.Conn, r *subscription, position string) {
	group := r.name.Text
	r.group, _ = g.node.Router.GroupLookup([]byte(group))
	switch {
	case group == recent.Broadcasts:
		r.log, r.reason = g.openBroadcasts(), "replay"
	case g.tracker.groups.Origin(r.group, c.Groups) != 0:
		r.log, r.reason = g.node.Router.Logs.Groups.Open(group, true), "replay"
		r.absence = g.absence(slot, c, group)
	}
	if want, ok := recent.ParsePosition(position); ok { // a damaged one gives a gap
		r.want = &want
	}
	r.resumes = position != "" || r.bySum || r.uncovered
	r.atLogin = g.login != nil && r.implicit && r.resumes
	g.notePosition(slot, c, r, unknownPosition)
	if !r.log.Exists() && !r.resumes {
		return
	}
	g.add(slot, r)
	if !r.log.Exists() {
		return
	}
	r.place = r.log.Now(g.loop.Index)
	if _, now, agreed := r.log.Start(r.place.At); agreed && !r.resumes {
		g.notePosition(slot, c, r, now)
	}
	if !r.bySum {
		g.locate(slot, r)
	}
}

// confirm dates the new logs of a login's groups, whose messages now reach this node. Call it before Tracker.show, so
// that these logs count as older than the user's positions.
func (g *Subscriptions) confirm(h push.Handle, groups []string) {
	if slices.ContainsFunc(g.starting[h], func(r *subscription) bool { return r.searches && !r.name.IsUser }) {
		for _, group := range groups {
			g.node.Router.Logs.Groups.Of([]byte(group)).Confirm()
		}
	}
}

// absence returns the latest time in which a user of a connection may have had no right to a group.
func (g *Subscriptions) absence(slot uint32, c *conn.Conn, group string) (latest revocation.Absence) {
	record := g.node.Router.Revocations
	if !record.Any() {
		return latest
	}
	if g.tracker.revoked(slot, c) != nil { // the connection is about to end
		return revocation.Absence{From: math.MaxInt64, To: math.MaxInt64}
	}
	for _, user := range g.conns.Users(slot) {
		a := record.Readmitted(user, group)
		latest = revocation.Absence{From: max(latest.From, a.From), To: max(latest.To, a.To)}
	}
	return latest
}

// beginsInAbsence reports whether a replay from a place may have messages from the time of a user's absence. A client that
// has had a message since the absence began has been back, even if another node saw that.
func (g *Subscriptions) beginsInAbsence(r *subscription, place recent.Place) bool {
	return r.absence.To != 0 && r.log.PublishedBefore(place) <= r.absence.From+revocation.SpreadMax.Microseconds() &&
		r.log.Any(place, func(msg slab.Ref) bool { return g.tracker.publishedAt(msg).UnixMicro() < r.absence.To })
}
