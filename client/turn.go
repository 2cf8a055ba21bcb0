package client

import (
	"cmp"
	"container/list"
	"slices"
	"time"
)

// turn is a frame on its way through its listeners. Client.mu guards it, and all functions in this file need that lock.
type turn struct {
	element *list.Element   // in Client.open
	before  string          // the connection's position before the frame
	groups  []groupPosition // before the frame, of the groups that it moves
	pending int             // listeners that have not finished the frame
	gap     *frame          // the frame, if it is a gap that a new connection would not repeat
	arrived time.Time       // as in frame
	hasPos  bool
	seen    bool // a handler has completed the frame, or the frame needs none
	lost    bool // the frame must come again, even if some handler has completed it
	urgent  bool // the back end waits for the acknowledgement
	counts  bool // no earlier frame was known to be skipped when the turn began
}

type groupPosition struct {
	group *group
	pos   string
}

// begin opens the turn of a frame that has left the inbox.
func (c *Client) begin(f *frame) *turn {
	t := &turn{before: c.passed, arrived: f.arrived, hasPos: f.Pos != "", seen: f.Type != "", urgent: f.AckTimeout > 0, counts: !c.skipped}
	forUser := f.Type == "" && f.Pos != "" && f.Group == "" || concernsInbox(f) && coversStore(c.newest)
	if forUser && c.options.OnMessage == nil { // it waits for a client that handles the user's messages
		c.held = cmp.Or(c.held, &t.before)
		t.seen = true
	}
	if f.isFleetingGap() {
		t.gap = new(*f)
	}
	t.element = c.open.PushBack(t)
	c.passed = c.holding(cmp.Or(f.Pos, c.passed))
	for _, g := range f.to {
		if f.moves {
			t.groups = append(t.groups, groupPosition{g, g.handed})
			g.handed = f.GPos
		}
	}
	return t
}

// holding keeps a position before the user's messages that have reached no handler. Its part for groups still moves.
func (c *Client) holding(pos string) string {
	if c.held == nil {
		return pos
	}
	return holdUser(*c.held, pos)
}

// isFleetingGap reports whether a frame is a gap that does not follow from any position.
func (f *frame) isFleetingGap() bool {
	return f.Type == "gap" && f.Pos == "" && !f.moves && f.Reason != "groups"
}

// cover makes a rewind to t repeat a later frame too.
func (t *turn) cover(later *turn) {
	for _, p := range later.groups {
		if !slices.ContainsFunc(t.groups, func(own groupPosition) bool { return own.group == p.group }) {
			t.groups = append(t.groups, p)
		}
	}
}

// finish notes that a listener is done with a frame, and moves the position up to the oldest open turn.
func (c *Client) finish(t *turn) {
	t.pending--
	if t.pending > 0 {
		return
	}
	if t.seen && !t.lost && !t.arrived.IsZero() {
		c.handling.add(time.Since(t.arrived))
	}
	if t.counts && t.hasPos && (t.lost || !t.seen) {
		c.skipped = true
		t.groups, t.gap = nil, nil
	} else {
		c.open.Remove(t.element)
	}
	c.handled = c.passed
	if oldest := c.open.Front(); oldest != nil {
		c.handled = oldest.Value.(*turn).before
	}
	c.acknowledgeSoon()
	if l := c.line; l != nil && t.urgent {
		l.tasks.Go(func() { c.acknowledge(l) }) // ends with the write
	}
}

// rewind repeats the frames that the previous Run has not finished. The next connection brings most of them again.
func (c *Client) rewind() {
	c.inbox = slices.DeleteFunc(c.inbox, func(f frame) bool { return !f.isFleetingGap() })
	for c.open.Len() > 0 {
		t := c.open.Remove(c.open.Back()).(*turn)
		for _, p := range t.groups {
			p.group.handed = p.pos
		}
		if t.gap != nil {
			c.inbox = slices.Insert(c.inbox, 0, *t.gap)
		}
	}
	c.last, c.skipped, c.held = false, false, nil
	c.newest, c.passed = c.handled, c.handled
	for _, g := range c.groups {
		g.received = g.handed
		g.dropJobs()
	}
	for _, g := range c.removed {
		g.dropJobs()
	}
	for _, f := range c.inbox {
		for _, g := range f.to { // the node may have refused the group
			g.dropJobs()
		}
	}
}

func (g *group) dropJobs() {
	for _, s := range g.subscriptions {
		s.listener.jobs = nil
	}
}
