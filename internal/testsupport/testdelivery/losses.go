package testdelivery

import (
	"fmt"
	"slices"
	"time"
)

// checkLosses looks at each message that was published after the client first connected.
func (c *clientCheck) checkLosses() {
	for _, name := range c.names {
		for _, number := range c.byName[name] {
			m := &c.Messages[number]
			first, arrived := c.arrived[number]
			switch {
			case len(c.Connections) == 0 || m.Sent <= c.Connections[0].From:
			case arrived:
				c.checkDelay(number, c.events[first].At)
			case m.Stored && (name.isUser() || !c.Moved):
				c.checkStoredLoss(number)
			default:
				c.checkLoss(number, name)
			}
		}
	}
}

func (c *clientCheck) checkDelay(number int, at time.Duration) {
	m := &c.Messages[number]
	if c.DelayMax > 0 && at-m.Sent > c.DelayMax && !m.Stored && c.protected(m) {
		c.messageProblem("late", number, at)
	}
}

// protected reports whether only bystanders failed while a message was under way, and the client stayed connected.
// A node that responds has only queued the message, so the connection must last or show later signs of life.
func (c *clientCheck) protected(m *Message) bool {
	return slices.ContainsFunc(c.Connections, func(conn Connection) bool {
		if conn.From >= m.Sent {
			return false
		}
		lasted := conn.To == Never || slices.ContainsFunc(conn.Frames, func(f Frame) bool { return f.At > m.Answered+c.Offline })
		return lasted && c.bystandersOnly(m, conn.Node)
	})
}

// checkStoredLoss accepts a gap only for a rollback. Only a client that has discarded its position can miss a stored message.
func (c *clientCheck) checkStoredLoss(number int) {
	m := &c.Messages[number]
	if m.Outcome == Success && !c.excused(number, func(e *event) bool { return (e.start || c.rolledBack(m)) && c.reloads(e, Name{}) }) {
		c.messageProblem("stored message lost", number, m.Sent)
	}
}

func (c *clientCheck) checkLoss(number int, name Name) {
	m := &c.Messages[number]
	reported := c.excused(number, func(e *event) bool { return c.reloads(e, name) })
	switch {
	case c.protected(m) && !m.Stored && !c.resuming(m, name):
		c.messageProblem("lost to a bystander", number, m.Sent)
	case reported:
		c.report.Counts["reported loss"]++
	case c.binding(&m.Request):
		c.messageProblem("silent loss", number, m.Sent)
	default:
		c.report.Counts["loss without a promise"]++
	}
}

// resuming reports whether a message was sent during a resume that then failed. A client gets no new messages of a
// name until its resume has ended, so the gap of the resume covers them. A resume also fails if a failed node had
// accepted an earlier message to the name.
func (c *clientCheck) resuming(m *Message, name Name) bool {
	for i := c.firstAt(m.Sent); i < len(c.events); i++ {
		gap := &c.events[i]
		if !c.reloads(gap, name) {
			continue
		}
		live := slices.ContainsFunc(c.events[:i], func(e event) bool {
			if e.connection != gap.connection || !e.isMessage() {
				return false
			}
			to, ok := c.nameOf(e.Message)
			return ok && to == name && !c.Messages[e.Message].Stored
		})
		return !live && (c.resumeAtRisk(gap) || c.Connections[gap.connection].Resumed && c.messageAtRisk(gap))
	}
	return false
}

// excused reports whether a matching event lies in the interval of a missing message. The interval ends at the
// message's deadline. After a success, it also ends with the publisher's next message to the same user, whose position
// lies beyond the loss. During a takeover, the marker can be on another node than that message's owner.
func (c *clientCheck) excused(number int, matches func(*event) bool) bool {
	m := &c.Messages[number]
	name, _ := c.nameOf(number)
	deadline := c.deadline(&m.Request)
	positioned := c.replays(name) && name.isUser() && m.Outcome == Success && !m.Unordered
	for i := c.firstAt(m.Sent); i < len(c.events) && c.events[i].At <= deadline; i++ {
		e := &c.events[i]
		if matches(e) {
			e.needed = true
			return true
		}
		if positioned && e.isMessage() && c.follows(e.Message, number, name) && !c.tookOver(e.At, e.At) {
			return false
		}
	}
	return false
}

func (c *clientCheck) replays(name Name) bool { return slices.Contains(c.Replayed, name) }

// follows reports whether a message comes after an earlier message in the same sequence.
func (c *clientCheck) follows(later, earlier int, name Name) bool {
	if to, ok := c.nameOf(later); !ok || to != name || later <= earlier {
		return false
	}
	a, b := &c.Messages[earlier], &c.Messages[later]
	return a.Publisher == b.Publisher && a.Stored == b.Stored && (!a.retried() || b.Sent >= a.Answered)
}

// checkInboxes requires that each user's stored messages have reached at least one of the user's clients.
func (k *checker) checkInboxes() {
	for number := range k.Messages {
		m := &k.Messages[number]
		for _, name := range m.To {
			if m.Stored && m.Outcome == Success && name.isUser() && !k.rolledBack(m) && !k.reached[delivery{number, name}] {
				k.report.problem("stored message lost", func() string { return fmt.Sprintf("message %d (%v) reached no client of %v", number, m, name) })
			}
		}
	}
}
