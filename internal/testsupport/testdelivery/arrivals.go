package testdelivery

import (
	"fmt"
	"maps"
	"slices"
)

// sequence is a set of messages that must arrive in order.
type sequence struct {
	publisher int
	name      Name
	stored    bool
}

// checkArrivals requires that each message is for the client, and arrives once and in order.
func (c *clientCheck) checkArrivals() {
	newest, previous := map[sequence]int{}, map[int]int{}
	for i, e := range c.events {
		if e.start && !c.Connections[e.connection].Resumed {
			// Without a position this is a new client, which starts at its node's place in the store.
			maps.DeleteFunc(newest, func(s sequence, _ int) bool { return s.stored && !s.name.isUser() })
		}
		if !e.isMessage() {
			continue
		}
		name, ok := c.nameOf(e.Message)
		if !ok {
			c.report.problem("wrong recipient", func() string { return fmt.Sprintf("message %d; %s", e.Message, c.describe(e.At)) })
			continue
		}
		if first, ok := c.arrived[e.Message]; ok {
			c.checkRepeat(max(first, previous[e.Message]), i, name)
			previous[e.Message] = i
			continue
		}
		c.arrived[e.Message] = i
		m := &c.Messages[e.Message]
		if m.Stored {
			c.reached[delivery{e.Message, name}] = true
		}
		if m.Unordered {
			continue
		}
		s := sequence{m.Publisher, name, m.Stored}
		overtaken := m.retried() && c.Messages[newest[s]].Sent < m.Answered // by a later line of the same stream
		if e.Message < newest[s] && !overtaken && !c.leftWithFailedNode(m) && !c.resumedWithGap(i, newest[s], name) {
			c.messageProblem("order", e.Message, e.At)
		}
		newest[s] = max(newest[s], e.Message)
	}
	c.report.Counts["received"] += len(c.arrived)
}

// resumedWithGap reports whether an ordinary message comes on a later connection than a newer one, and after a gap.
// The client's position was then not exact, so it can get recent messages of another node.
func (c *clientCheck) resumedWithGap(i, newer int, name Name) bool {
	arrival := &c.events[i]
	m := &c.Messages[arrival.Message]
	if m.Stored || c.events[c.arrived[newer]].connection == arrival.connection {
		return false
	}
	return slices.ContainsFunc(c.events[:i], func(e event) bool { return e.Gap && e.At >= m.Sent && c.reloads(&e, name) })
}

// leftWithFailedNode reports whether the publisher gave up an attempt at a failed node. That node can still deliver
// the attempt when it returns, to clients that the retry has missed.
func (h *History) leftWithFailedNode(m *Message) bool {
	return m.retried() && !m.Stored && h.failed(m.Sent, m.Answered, m.Entries[:len(m.Entries)-1]...)
}

// checkRepeat permits a message twice on one connection only after a resume during a takeover, either with a gap
// or as isLateCopy describes.
// A later connection can get it again if it is stored,
// was still being sent to many, was retried, or if the client's position was lost.
func (c *clientCheck) checkRepeat(earlier, later int, name Name) {
	e := c.events[later]
	m := &c.Messages[e.Message]
	if c.rolledBack(m) && m.retried() { // a restored store has forgotten the IDs
		return
	}
	lostPosition := slices.ContainsFunc(c.events[earlier:later], func(e event) bool { return c.reloads(&e, name) })
	first := c.events[earlier]
	inexact := c.Connections[first.connection].Resumed && c.tookOver(first.At, first.At) && slices.ContainsFunc(c.events[:earlier], func(gap event) bool {
		return gap.Gap && gap.connection == first.connection && gap.At == first.At
	})
	if inexact || c.isLateCopy(m, &first) || e.connection != first.connection && (m.Stored || !name.isUser() || m.retried() || lostPosition) {
		c.report.Counts["repeated after a reconnect"]++
		return
	}
	c.messageProblem("duplicate", e.Message, e.At)
}

// isLateCopy reports whether a client has brought a message from another node, while a failed node's copy was still
// on its way to the new one. The new node cannot drop that copy if another client of the user may need it.
func (c *clientCheck) isLateCopy(m *Message, first *event) bool {
	conn := &c.Connections[first.connection]
	moved := conn.Resumed && first.connection > 0 && c.Connections[first.connection-1].Node != conn.Node
	replayed := first.At == conn.From && m.Answered > conn.From
	return moved && replayed && conn.Shared && c.tookOver(conn.From, conn.From) && c.failed(m.Sent, m.Answered, slices.Concat(m.Entries, m.Owners)...)
}
