package client

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

const inboxMax = 1000 // frames that wait for a handler

// add puts a frame behind those that wait. If they are too many it waits, and so does the node, but
// not while a handler waits for an answer that is still to be read.
func (c *Client) add(l *line, f frame) {
	if f.Type == "" {
		f.arrived = time.Now()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watchHandlers(l)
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
	f.Pos = withTickets(f.Pos, c.newest)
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

// handle gives frames to their handlers until ctx ends or the last one was handled. fail gets a handler's error, and
// ends ctx.
func (c *Client) handle(ctx context.Context, fail context.CancelCauseFunc) {
	defer context.AfterFunc(ctx, func() { c.update(func() {}) })()
	var running sync.WaitGroup
	defer running.Wait()
	handlers := &SubscriptionOptions{OnMessage: c.options.OnMessage, OnGap: c.options.OnGap, OnPresence: c.options.OnPresence, OnDelete: c.options.OnDelete}
	own := &listener{handlers: handlers, call: func(ctx context.Context, j *job) (bool, error) { return true, handlers.call(ctx, j.frame) }}
	for {
		idle, ok := c.handOut(ctx, own)
		if !ok {
			return
		}
		for _, l := range idle {
			if c.options.Concurrent {
				running.Go(func() { c.drain(ctx, l, fail) }) // ends with ctx, or when the listener's queue is empty
			} else {
				c.drain(ctx, l, fail)
			}
		}
	}
}

// handOut waits for a frame, and queues it for its listeners. It returns the listeners whose queues were empty.
func (c *Client) handOut(ctx context.Context, own *listener) (idle []*listener, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.inbox) == 0 && !c.last && ctx.Err() == nil {
		c.changed.Wait()
	}
	if len(c.inbox) == 0 {
		return nil, false
	}
	f := c.inbox[0]
	c.makeRoom(ctx, own)
	for _, g := range f.to {
		for _, s := range slices.Clone(g.subscriptions) {
			c.makeRoom(ctx, &s.listener)
		}
	}
	if ctx.Err() != nil {
		return nil, false
	}
	c.inbox = c.inbox[1:]
	if len(f.to) == 1 {
		f.list = f.to[0].roster.apply(&f)
		c.applyChunk(f.to[0], &f)
	}
	t := c.begin(&f)
	add := func(l *listener, gpos string) {
		if len(l.jobs) == 0 {
			idle = append(idle, l)
			l.started = time.Now()
		}
		t.pending++
		l.jobs = append(l.jobs, &job{frame: f, turn: t, gpos: gpos})
	}
	if len(f.only) == 0 {
		add(own, "")
	}
	for _, g := range f.to {
		for _, s := range g.subscriptions {
			if len(f.only) == 0 || slices.Contains(f.only, s) {
				add(&s.listener, g.handed)
			}
		}
	}
	if t.pending == 0 { // the frame's only listeners have been closed
		t.pending++
		c.finish(t)
	}
	c.changed.Broadcast()
	return idle, true
}

func (o *SubscriptionOptions) call(ctx context.Context, f frame) error {
	if f.list != nil && o.OnMembers != nil {
		if err := o.OnMembers(ctx, *f.list); err != nil {
			return err
		}
	}
	if f.answer != nil && o.OnAnswer != nil {
		if err := o.OnAnswer(ctx, *f.answer); err != nil {
			return err
		}
	}
	switch {
	case f.Type == "" && o.OnMessage != nil:
		return o.OnMessage(ctx, f.Message)
	case f.Type == "deleted" && o.OnDelete != nil:
		return o.OnDelete(ctx, f.deletion(f.Message))
	case f.Type == "gap" && o.OnGap != nil:
		return o.OnGap(ctx, f.Gap)
	case (f.Type == "join" && !f.Update || f.Type == "leave") && o.OnPresence != nil:
		return o.OnPresence(ctx, Presence{Group: f.Group, User: f.User, Joined: f.Type == "join"})
	}
	return nil
}
