package client

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// group is one that the application wants to be in, whatever happens to the connection.
type group struct {
	known   bool          // messages to it have arrived before
	settled chan struct{} // closed once it is known, or refused with err
	err     error
}

func (g *group) settle(err error) {
	if !g.known && g.err == nil {
		g.err = err
		close(g.settled)
	}
}

// Bind joins a group, again after each reconnection. It returns when messages to the group arrive, so
// fetch what was before then; or with an error when even a new token does not allow it, or ctx ends. In the
// latter case the group is joined as soon as may be.
func (c *Client) Bind(ctx context.Context, name string) error {
	c.mu.Lock()
	g := c.groups[name]
	if g == nil {
		g = &group{settled: make(chan struct{})}
		c.groups[name] = g
		if l := c.line; l != nil {
			l.tasks.Go(func() { c.join(l, name, g) }) // ends with the line
		}
	}
	c.mu.Unlock()
	select {
	case <-g.settled:
		return g.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Unbind leaves a group.
func (c *Client) Unbind(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	g := c.groups[name]
	if g == nil {
		return
	}
	delete(c.groups, name)
	g.settle(fmt.Errorf("%s: left before it was joined", name))
	if l := c.line; l != nil {
		l.tasks.Go(func() { l.send(command{Type: "unbind", Group: name}) })
	}
}

// rejoin joins all groups on a new line. Nobody has kept what they were sent meanwhile.
func (c *Client) rejoin(l *line) {
	var missed []string
	var joins sync.WaitGroup
	c.mu.Lock()
	c.line = l
	for name, g := range c.groups {
		if g.known {
			missed = append(missed, name)
		}
		joins.Go(func() { c.join(l, name, g) })
	}
	c.mu.Unlock()
	l.tasks.Go(func() {
		joins.Wait()
		c.mu.Lock()
		missed = slices.DeleteFunc(missed, func(name string) bool { return c.groups[name] == nil })
		c.mu.Unlock()
		slices.Sort(missed)
		if len(missed) > 0 {
			c.add(l, frame{Type: "gap", Gap: Gap{Reason: "groups", Groups: missed}})
		}
	})
}

// join joins a group on a line. If the line ends before the answer, the next one does it.
func (c *Client) join(l *line, name string, g *group) {
	logins := l.logins.Load()
	answer, err := c.ask(l, command{Type: "bind", Group: name})
	if err == nil && answer.Code == "forbidden" && c.refresh(l, logins) && c.wants(name, g) {
		answer, err = c.ask(l, command{Type: "bind", Group: name})
	}
	if err == nil && c.joined(name, g, answer) {
		c.add(l, frame{Type: "gap", Gap: Gap{Reason: fmt.Sprint(answer.Code), Groups: []string{name}}})
	}
}

func (c *Client) wants(name string, g *group) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.groups[name] == g
}

// joined notes an answer, and tells whether the client was in the group and may not be any more.
func (c *Client) joined(name string, g *group, answer frame) (out bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups[name] != g {
		return false
	}
	if answer.Type == "ok" {
		g.settle(nil)
		g.known = true
		return false
	}
	delete(c.groups, name)
	g.settle(fmt.Errorf("%s: %w", name, answer.err()))
	return g.known
}

// recheck binds the groups again that a renewed token has made the connection leave. The node's
// refusal then reaches the application as a gap, as it does after a reconnect.
func (c *Client) recheck(l *line, renewal frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, g := range c.groups {
		if g.known && (renewal.More || slices.Contains(renewal.Left, name)) {
			l.tasks.Go(func() { c.join(l, name, g) }) // ends with the line
		}
	}
}
