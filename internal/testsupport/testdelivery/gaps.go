package testdelivery

import (
	"fmt"
	"slices"
	"time"
)

// checkGaps requires a reason for each gap: the client has lost a message, or its node could not rule that out.
func (c *clientCheck) checkGaps() {
	upgrades := slices.Clone(c.Upgrades) // each explains one gap at most
	for i := range c.events {
		e := &c.events[i]
		switch {
		case !e.Gap:
		case e.needed:
			c.report.Counts["gap for a loss"]++
		case c.Moved || c.nodeCannotKnow(e) || c.loginUnconfirmed(e) || c.loginUnheard(e) || c.resumeAtRisk(e) || c.messageAtRisk(e):
			c.report.Counts["gap for a possible loss"]++
		default:
			if at := slices.IndexFunc(upgrades, func(u Upgrade) bool { return c.absentDuring(u, e) }); at >= 0 {
				upgrades = slices.Delete(upgrades, at, at+1)
				c.report.Counts["gap for an absence during an upgrade"]++
				continue
			}
			c.report.problem("needless gap", func() string { return fmt.Sprintf("at %v; %s", e.At, c.describe(e.At)) })
		}
	}
}

// absentDuring reports whether a client without a group position resumes with a gap on an upgraded node, and that node
// took a client of the user for absent during the upgrade. The node then cannot tell groups with the same hash apart.
// A login without a position looks like another client, so it does not end an absence.
func (c *clientCheck) absentDuring(u Upgrade, gap *event) bool {
	resume := &c.Connections[gap.connection]
	positioned := !slices.ContainsFunc(c.Names, func(name Name) bool { return !c.replays(name) })
	if positioned || !gap.Name.isEveryone() || !resume.Resumed || resume.Node != u.Node || resume.From < u.From {
		return false
	}
	left := Never
	for _, conn := range c.Connections[:gap.connection+1] {
		if conn.Node != u.Node {
			continue
		}
		if left <= u.To && (!conn.Resumed || conn.From >= u.From) {
			return true
		}
		left = conn.To
	}
	return false
}

// nodeCannotKnow reports whether a long failure has recently hit the client's node, or left it without a majority.
func (c *clientCheck) nodeCannotKnow(gap *event) bool {
	since := gap.At - c.GapMax
	return slices.ContainsFunc(c.Failures, func(f Failure) bool {
		if !f.Long || !f.overlaps(since, gap.At) {
			return false
		}
		return f.Node == c.Connections[gap.connection].Node || c.lostMajority(max(since, f.From), min(gap.At, f.To))
	})
}

// loginUnconfirmed reports whether a gap comes with the hello, because no owner has confirmed the login in time.
func (c *clientCheck) loginUnconfirmed(gap *event) bool {
	return gap.At == c.Connections[gap.connection].From && !c.Connections[gap.connection].Resumed && c.tookOver(gap.At, gap.At)
}

// loginUnheard reports whether a client connected during a takeover, after a failed node had accepted a message for it.
// That node cannot tell a new client from one that has resumed and needs the message.
func (c *clientCheck) loginUnheard(gap *event) bool {
	login := c.Connections[gap.connection].From
	return c.tookOver(login, login) && c.anyMessage(gap, 0, func(m *Message, _ Name) bool {
		cutOff := c.tookOver(m.Sent, m.Sent) && c.failed(m.Sent, m.Answered, slices.Concat(m.Entries, m.Owners)...)
		return cutOff && m.Sent <= login && gap.At <= c.deadline(&m.Request)
	})
}

// resumeAtRisk reports whether a gap follows a resume that could not be complete: a node of the resume had failed,
// the client changed nodes or got its group position during a takeover, or a message that is never replayed was sent
// while the client may have been offline.
func (c *clientCheck) resumeAtRisk(gap *event) bool {
	for i := gap.connection; i > 0 && c.Connections[i].Resumed && gap.At-c.Connections[i].From <= c.GapMax; i-- {
		before, after := &c.Connections[i-1], &c.Connections[i]
		offline := before.To - c.Offline
		if c.failed(offline, gap.At, before.Node) && before.Node != after.Node || c.failed(offline, after.From, after.Node) {
			return true
		}
		if before.Node != after.Node && c.tookOver(after.From, gap.At) || !gap.Name.isEveryone() && c.tookOver(before.From, gap.At) {
			return true
		}
		notReplayed := func(m *Message, name Name) bool {
			return (!c.replays(name) || slices.Contains(after.Unpositioned, name)) && m.Sent <= after.From
		}
		if c.anyMessage(gap, offline, notReplayed) {
			return true
		}
	}
	return false
}

// messageAtRisk reports whether the confirmation of a recent message may have been lost in a failure.
func (c *clientCheck) messageAtRisk(gap *event) bool {
	node := c.Connections[gap.connection].Node
	return c.anyMessage(gap, 0, func(m *Message, _ Name) bool {
		confirmed := m.Outcome == Success && !m.retried() && !c.failed(m.Sent, m.Answered, node) && !c.forgot(m)
		return !confirmed && !c.bystandersOnly(m, node) && gap.At <= c.deadline(&m.Request)
	})
}

// forgot reports whether a message's entry node had failed for so long that it may not have known all gateways.
func (h *History) forgot(m *Message) bool {
	return slices.ContainsFunc(h.Failures, func(f Failure) bool {
		return f.Long && f.overlaps(m.Sent, m.Answered) && slices.Contains(m.Entries, f.Node)
	})
}

// anyMessage reports whether there is a matching ordinary message that a gap can be about, and that was under way
// between a time and the gap. A missed broadcast can cause a gap for any name.
func (c *clientCheck) anyMessage(gap *event, since time.Duration, matches func(*Message, Name) bool) bool {
	for _, name := range c.names {
		if !name.isEveryone() && !c.reloads(gap, name) {
			continue
		}
		for _, number := range c.byName[name] {
			m := &c.Messages[number]
			if !m.Stored && m.Sent <= gap.At && m.Answered >= since && matches(m, name) {
				return true
			}
		}
	}
	return false
}
