package client

import (
	"cmp"
	"context"
	"slices"
)

// SubscriptionOptions are the handlers of a subscription. They run one at a time with the handlers in
// Options, and an error ends Run in the same way.
type SubscriptionOptions struct {
	OnMessage  func(context.Context, Message) error
	OnGap      func(context.Context, Gap) error
	OnPresence func(context.Context, Presence) error
	// OnMembers gets all members of a presence group, after the join and after each change.
	OnMembers func(context.Context, Members) error

	// Token gets a subscription token for the group, at the join and after each reconnect. An error is tried again
	// later. With an empty token, the connection's own token must allow the group.
	Token func(context.Context) (string, error)

	// Pos is where to resume: the Pos of an earlier subscription to the same group. An open connection
	// reconnects for it. If the client has the group already at another position, OnGap is called instead.
	Pos string
}

// Subscription is one subscriber's share of a group. Its methods may be called at any time, from handlers too.
type Subscription struct {
	client  *Client
	group   *group
	options SubscriptionOptions

	// Guarded by Client.mu.
	pos    string
	behind bool // it could not be resumed from options.Pos, and has not had its gap yet
	closed bool
}

// Subscribe joins a group like Bind, with handlers of its own. Any number of subscriptions can share a
// group. Subscribe does not wait: call Ready to learn whether the node allows the group.
func (c *Client) Subscribe(name string, o SubscriptionOptions) *Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, held := c.line, c.groups[name] != nil
	g := c.hold(name)
	if held && l != nil && (o.Token != nil || o.OnMembers != nil) {
		l.tasks.Go(func() { c.bindAgain(l, g) }) // ends with the line
	}
	if o.Pos != "" && !g.known && g.received == "" {
		g.received, g.handed, g.handled, g.offered = o.Pos, o.Pos, o.Pos, false
		if c.line != nil {
			c.line.end(errResume)
		}
	}
	// Positions have no order, so a group cannot be resumed from two of them.
	s := &Subscription{client: c, group: g, options: o, pos: cmp.Or(o.Pos, g.handed), behind: o.Pos != "" && o.Pos != g.handed}
	g.subscriptions = append(g.subscriptions, s)
	if g.known {
		c.wakeBehind(g)
	}
	return s
}

// Ready returns when the group's messages arrive, or with the node's refusal, or when ctx ends.
func (s *Subscription) Ready(ctx context.Context) error { return s.group.wait(ctx) }

// Pos is the group's position after the last message that this subscription has handled. It is empty
// until the position is known.
func (s *Subscription) Pos() string {
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	return s.pos
}

// Close stops the handlers, but does not wait for a handler that is running. The client leaves the
// group when no subscription and no Bind holds it any more.
func (s *Subscription) Close() {
	s.client.update(func() {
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
func (s *Subscription) handle(ctx context.Context, f frame) error {
	c := s.client
	c.mu.Lock()
	closed, behind, known := s.closed, s.behind, s.group.known
	c.mu.Unlock()
	// A gap after the connection's position concerns no ordinary group messages, but may concern presence.
	if closed || behind && !known || f.After != "" && s.options.OnPresence == nil {
		return nil
	}
	if behind {
		if err := s.options.call(ctx, groupGap("groups", s.group)); err != nil {
			return err
		}
		c.update(func() { s.behind = false })
		return s.handle(ctx, f)
	}
	if err := s.options.call(ctx, f); err != nil {
		return err
	}
	c.update(func() { s.pos = s.group.handed })
	return nil
}
