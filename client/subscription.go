package client

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// SubscriptionOptions are the handlers of a subscription. They run one at a time with the handlers in
// Options, unless Options.Concurrent is set. An error ends Run in the same way.
type SubscriptionOptions struct {
	OnMessage  func(context.Context, Message) error
	OnGap      func(context.Context, Gap) error
	OnPresence func(context.Context, Presence) error
	OnDelete   func(context.Context, Deletion) error
	// OnAnswer gets the whole text of each streamed answer of the group, after the join and whenever it has grown. The
	// finished answer then reaches OnMessage as one message with the same ID.
	OnAnswer func(context.Context, Answer) error
	// OnMembers gets all members of a presence group, after the join and after each change.
	OnMembers func(context.Context, Members) error

	// Token gets a subscription token for the group, at the join and after each reconnect. An error is tried again
	// later, and so is a token that the node refuses; see TokenRefused. The token must last 30 s or more. With an empty
	// token, the connection's own token must allow the group. Subscriptions to one group use the newest one's function.
	Token func(context.Context) (string, error)

	// Pos is where to resume: the Pos of an earlier subscription to the same group. An open connection
	// reconnects for it. If the client has the group already at another position, OnGap is called instead.
	// Missed stored messages come first, from the history. If the knob groups.history lacks the group, they cause a gap.
	Pos string

	// History gives OnMessage the group's stored messages before the live messages, and the missed ones after a gap.
	// OnGap is still called if other messages may be missing, or the history is incomplete. The knob groups.history must
	// include the group.
	History bool
	// Newest is like History, but begins with only so many of the newest messages. HistoryBefore fetches the older ones.
	// With Pos, the handlers also get the messages, edits and deletions since that position.
	Newest int
}

// Subscription is one subscriber's share of a group. Its methods may be called at any time, from handlers too.
type Subscription struct {
	client  *Client
	group   *group
	options SubscriptionOptions
	merger  *merger // with History; it gets the gaps in place of OnGap

	// Guarded by Client.mu.
	listener listener
	pos      string
	stored   string // the connection's position, while the subscription is behind or closed
	behind   bool   // it could not be resumed from options.Pos, and has not had its gap yet
	closed   bool
}

// Subscribe joins a group like Bind, with handlers of its own. Any number of subscriptions can share a
// group. Subscribe does not wait: call Ready to learn whether the node allows the group.
func (c *Client) Subscribe(name string, o SubscriptionOptions) *Subscription {
	return c.subscribe(name, o, false)
}

// subscribe implements Subscribe. With gapFirst, OnGap is called after the join and before any message.
func (c *Client) subscribe(name string, o SubscriptionOptions, gapFirst bool) *Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, held := c.line, c.groups[name] != nil
	g := c.hold(name)
	pos, stored, _ := strings.Cut(o.Pos, "~")
	isLate := g.known && !g.removed && !g.postponed && pos == "" && (o.OnMessage != nil || o.OnAnswer != nil)
	if text, _ := g.token.current(); o.Token != nil && text == "" {
		g.token.expire() // another subscription's no
	}
	if held && l != nil && (o.Token != nil || o.OnMembers != nil || isLate && len(g.latecomers) == 0) {
		l.tasks.Go(func() { c.bindAgain(l, g) }) // ends with the line
	}
	if pos != "" && !g.known && g.received == "" {
		g.received, g.handed, g.offered = pos, pos, false
		if c.line != nil {
			c.line.end(errResume)
		}
	}
	// Positions have no order, so a group cannot be resumed from two of them.
	s := &Subscription{client: c, group: g, options: o, pos: cmp.Or(pos, g.handed), stored: stored}
	s.listener = listener{handlers: &o, call: s.handle}
	needsGap := gapFirst || pos != "" && pos != g.handed
	s.behind = needsGap || stored != "" && stored != c.holding(c.newest)
	switch {
	case (o.History || o.Newest > 0) && o.OnMessage != nil:
		s.mergeHistory(needsGap, groupsSeq(stored))
	case !s.behind:
	case groupsSeq(stored) != 0 && o.OnMessage != nil:
		s.fillMissed(groupsSeq(stored), needsGap || pos == "") // only pos covers ordinary messages
	case missedAfter(stored) != 0 && o.OnGap != nil && pos != "" && !needsGap:
		s.checkMissed(missedAfter(stored))
	}
	g.subscriptions = append(g.subscriptions, s)
	if isLate {
		g.latecomers = append(g.latecomers, s)
	}
	if g.known {
		c.wakeBehind(g)
	}
	return s
}

// Ready returns when the group's messages arrive, or with a final refusal, or when ctx ends.
func (s *Subscription) Ready(ctx context.Context) error { return s.group.wait(ctx) }

// Pos is the group's position after the last message that this subscription has handled. It is empty
// until the position is known.
func (s *Subscription) Pos() string {
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	return joinPosition(s.pos, s.storedPosition())
}

// storedPosition returns the connection's position up to which the subscription is complete. The caller holds Client.mu.
func (s *Subscription) storedPosition() string {
	if s.behind || s.closed {
		return s.stored
	}
	if jobs := s.listener.jobs; len(jobs) > 0 {
		return jobs[0].turn.before
	}
	return s.client.passed
}

// Close stops the handlers, but does not wait for a handler that is running. The client leaves the
// group when no subscription and no Bind holds it any more, unless its user follows the group.
func (s *Subscription) Close() {
	s.client.update(func() {
		s.stored = s.storedPosition()
		s.closed = true
		s.group.subscriptions = slices.DeleteFunc(s.group.subscriptions, func(o *Subscription) bool { return o == s })
		s.client.release(s.group)
	})
}

// wakeBehind queues an empty frame if subscriptions wait for their gap. The caller holds c.mu.
func (c *Client) wakeBehind(g *group) {
	if slices.ContainsFunc(g.subscriptions, func(s *Subscription) bool { return s.behind }) {
		c.enqueue(frame{Type: "position", to: []*group{g}})
	}
}

// handle calls the subscription's handler for a frame, and then advances its position.
func (s *Subscription) handle(ctx context.Context, j *job) (called bool, _ error) {
	c, f := s.client, j.frame
	c.mu.Lock()
	closed, behind, known := s.closed, s.behind, s.group.known
	c.mu.Unlock()
	// A gap after the connection's position concerns no ordinary group messages, but may concern presence
	// and stored messages.
	if closed || behind && !known && f.Type != "" || f.After != "" && s.options.OnPresence == nil && !coversStore(f.After) {
		return false, nil
	}
	if behind {
		if err := s.call(ctx, groupGap("groups", s.group)); err != nil {
			return false, err
		}
		c.update(func() { s.behind = false })
		return s.handle(ctx, j)
	}
	if err := s.call(ctx, f); err != nil {
		return false, err
	}
	c.update(func() { s.pos = j.gpos })
	return true, nil
}

func (s *Subscription) call(ctx context.Context, f frame) error {
	err := s.options.call(ctx, f)
	if err == nil && f.Type == "gap" && s.merger != nil {
		return s.merger.catchUp(ctx, f)
	}
	return err
}
