package client

import (
	"cmp"
	"context"
)

const inboxMax = 1000 // frames that wait for a handler

// add puts a frame behind those that wait. If they are too many it waits, and so does the node, but
// not while a handler waits for an answer that is still to be read.
func (c *Client) add(l *line, f frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.inbox) >= inboxMax && len(l.answers) == 0 && l.ctx.Err() == nil {
		c.changed.Wait()
	}
	if l.ctx.Err() != nil {
		return // it comes again on the next line
	}
	if f.Type == "" && f.Pos != "" && !c.keepsUser(f.User) { // the hello does not name the user of a certificate
		l.end(ErrUserChanged)
		return
	}
	f.StoreSeq = storeSeq(&f)
	c.newest = cmp.Or(f.Pos, c.newest)
	if c.hideOwn(&f); c.address(&f) {
		c.enqueue(f)
	}
}

// keepsUser notes the user that a frame names, if any, and reports whether it is still the same. The caller holds c.mu.
func (c *Client) keepsUser(user string) bool {
	c.recipient = cmp.Or(c.recipient, user)
	return user == "" || user == c.recipient
}

// enqueue adds a frame, however many wait. The caller holds c.mu.
func (c *Client) enqueue(f frame) {
	c.inbox = append(c.inbox, f)
	c.changed.Broadcast()
}

// full tells whether the node is made to wait.
func (c *Client) full() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.inbox) >= inboxMax
}

// handle gives frames to their handlers until ctx ends, the last one was handled, or a handler fails.
func (c *Client) handle(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { c.update(func() {}) })()
	for {
		f, subscriptions, ok := c.next(ctx)
		if !ok {
			return nil
		}
		if len(f.to) == 1 {
			f.list = f.to[0].roster.apply(&f)
		}
		own := SubscriptionOptions{OnMessage: c.options.OnMessage, OnGap: c.options.OnGap, OnPresence: c.options.OnPresence}
		if err := own.call(ctx, f); err != nil {
			return err
		}
		seen := f.Type != "" || own.OnMessage != nil
		for _, s := range subscriptions {
			called, err := s.handle(ctx, f)
			if err != nil {
				return err
			}
			seen = seen || called && s.options.OnMessage != nil
		}
		c.update(func() {
			if l := c.line; l != nil && f.AckTimeout > 0 {
				l.tasks.Go(func() { c.acknowledge(l) }) // it waits for the lock, so it sees the new position
			}
			c.passed = cmp.Or(f.Pos, c.passed)
			c.skipped = c.skipped || !seen && f.Pos != ""
			if !c.skipped {
				c.handled = c.passed
				c.acknowledgeSoon()
			}
			for _, g := range f.to {
				g.handled = g.handed
			}
		})
	}
}

// next waits for a frame, and returns it with the subscriptions that get it.
func (c *Client) next(ctx context.Context) (f frame, subscriptions []*Subscription, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.inbox) == 0 && !c.last && ctx.Err() == nil {
		c.changed.Wait()
	}
	if len(c.inbox) == 0 || ctx.Err() != nil {
		return f, nil, false
	}
	f, c.inbox = c.inbox[0], c.inbox[1:]
	for _, g := range f.to {
		if f.moves {
			g.handed = f.GPos
		}
		subscriptions = append(subscriptions, g.subscriptions...)
	}
	c.changed.Broadcast()
	return f, subscriptions, true
}

func (o *SubscriptionOptions) call(ctx context.Context, f frame) error {
	if f.list != nil && o.OnMembers != nil {
		if err := o.OnMembers(ctx, *f.list); err != nil {
			return err
		}
	}
	switch {
	case f.Type == "" && o.OnMessage != nil:
		return o.OnMessage(ctx, f.Message)
	case f.Type == "gap" && o.OnGap != nil:
		return o.OnGap(ctx, f.Gap)
	case (f.Type == "join" && !f.Update || f.Type == "leave") && o.OnPresence != nil:
		return o.OnPresence(ctx, Presence{Group: f.Group, User: f.User, Joined: f.Type == "join"})
	}
	return nil
}
