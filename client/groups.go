package client

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// group is one that the application wants to be in, whatever happens to the connection. Client.mu guards it.
type group struct {
	name          string
	bound         bool // by Bind
	subscriptions []*Subscription
	latecomers    []*Subscription // came after the join, and wait for the group's last value
	roster        roster
	answers       answers
	token         roomToken

	received string // position of the newest frame; the next request resumes from here
	handed   string // of the last frame that was given to handlers; a new subscription starts here
	offered  bool   // a request has had the chance to resume the group
	missed   bool   // messages are missing, and the gap is still to be queued
	removed  bool   // by a back end, and the node has not confirmed the group since
	invited  bool   // the application has asked for it again while there was no connection to hear of a removal

	postponed bool // the node has refused the group for now, and the line waits before it asks again
	failures  int  // such refusals in a row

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

func (g *group) wait(ctx context.Context) error {
	select {
	case <-g.settled:
		return g.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Bind joins a group, and resumes it after each reconnect. It returns when messages to the group arrive, so
// fetch what was before then; or with an error when even a new token does not allow it, or ctx ends. In the
// latter case the group is joined as soon as may be.
func (c *Client) Bind(ctx context.Context, name string) error {
	c.mu.Lock()
	g := c.hold(name)
	g.bound = true
	c.mu.Unlock()
	return g.wait(ctx)
}

// Unbind undoes Bind. Subscriptions to the group continue, and the connection stays in a group that its user follows.
func (c *Client) Unbind(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if g := cmp.Or(c.groups[name], c.removed[name], c.refused[name]); g != nil {
		g.bound = false
		c.release(g)
	}
}

// hold returns a group, and starts to join it if it is new. The caller holds c.mu.
func (c *Client) hold(name string) *group {
	g := c.groups[name]
	isNew := g == nil
	if isNew {
		g = &group{name: name, settled: make(chan struct{})}
		c.groups[name] = g
		delete(c.refused, name)
		delete(c.removed, name) // the new holder replaces the subscriptions that the removal has ended
	}
	g.invited = g.invited || c.line == nil || c.line.ctx.Err() != nil
	if l := c.line; l != nil && (isNew || g.removed) {
		l.tasks.Go(func() { c.join(l, g) }) // ends with the line
	}
	return g
}

// release leaves a group that nothing holds any more. The caller holds c.mu.
func (c *Client) release(g *group) {
	if g.bound || len(g.subscriptions) > 0 {
		return
	}
	g.token.abort()
	if c.removed[g.name] == g {
		delete(c.removed, g.name)
	}
	if c.groups[g.name] != g && c.refused[g.name] != g {
		return
	}
	delete(c.groups, g.name)
	delete(c.refused, g.name)
	g.settle(fmt.Errorf("%s: left the group before the join completed", g.name))
	if l := c.line; l != nil {
		c.leave(l, g.name)
	}
}

// leave sends unbind soon, unless the application wants the group again by then. The caller holds c.mu.
func (c *Client) leave(l *line, name string) {
	c.unheld[name] = true // the connection is a member until then, so a bind must ask for the last value
	l.tasks.Go(func() {   // ends with the line
		l.membership.Lock()
		defer l.membership.Unlock()
		c.mu.Lock()
		wanted := c.groups[name] != nil
		if !wanted {
			delete(c.unheld, name)
		}
		c.mu.Unlock()
		if !wanted {
			l.send(command{Type: "unbind", Group: name, KeepFollowed: true})
		}
	})
}

func (c *Client) group(name string) *group {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.groups[name]
}

// sortedGroups returns the groups by name. The caller holds c.mu.
func (c *Client) sortedGroups() []*group {
	return slices.SortedFunc(maps.Values(c.groups), func(a, b *group) int { return strings.Compare(a.name, b.name) })
}

// joining reports whether none of the groups relies on the connection's position, because each subscription has a gap
// of its own. The caller holds Client.mu.
func joining(groups []*group) bool {
	for _, g := range groups {
		if g.known || g.bound || slices.ContainsFunc(g.subscriptions, func(s *Subscription) bool { return !s.behind }) {
			return false
		}
	}
	return len(groups) > 0
}

// wantsPresence reports whether a handler needs a gap for the join and leave frames that it has missed. The caller
// holds c.mu.
func (c *Client) wantsPresence() bool {
	for _, g := range c.groups {
		if slices.ContainsFunc(g.subscriptions, func(s *Subscription) bool { return s.options.OnPresence != nil }) {
			return true
		}
	}
	return c.options.OnPresence != nil
}

// rejoin acts on a hello: it joins the groups that the request has not resumed, and reports their gap.
func (c *Client) rejoin(l *line, subscribed []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.line = l
	if subscribed != nil && len(subscribed) == 0 {
		return // the node is about to refuse the login
	}
	groups := c.sortedGroups()
	if slices.ContainsFunc(groups, func(g *group) bool { return !g.offered && g.received != "" }) {
		l.end(errResume) // Subscribe was called while the request was under way
		return
	}
	resumed := map[*group]bool{}
	for i, g := range l.requested {
		resumed[g] = i < len(subscribed) && subscribed[i] == 1
		if resumed[g] && c.groups[g.name] != g {
			c.leave(l, g.name)
		}
	}
	var joins []*group
	for _, g := range groups {
		g.postponed = false
		if resumed[g] {
			c.confirm(g)
			continue
		}
		g.missed, g.received = g.missed || g.known || g.received != "", ""
		g.latecomers = nil // a new member gets the last value for all its listeners
		joins = append(joins, g)
	}
	l.tasks.Go(func() { c.joinAndReport(l, joins, groups) })
}

// joinAndReport joins groups, and then queues one gap for the candidates that have missed messages. A
// state that the gap's handler fetches is therefore not older than the joins.
func (c *Client) joinAndReport(l *line, joins, candidates []*group) {
	var joining sync.WaitGroup
	candidates = slices.Clone(candidates)
	for _, g := range joins {
		if token, _ := c.wants(g); token == nil {
			joining.Go(func() { c.join(l, g) })
			continue
		}
		// A subscription token can take any time, so this group gets a gap of its own.
		candidates = slices.DeleteFunc(candidates, func(other *group) bool { return other == g })
		l.tasks.Go(func() { // ends with the line
			c.join(l, g)
			c.reportMissed(l, []*group{g})
		})
	}
	joining.Wait()
	c.reportMissed(l, candidates)
}

// reportMissed queues one gap for the candidates that have missed messages.
func (c *Client) reportMissed(l *line, candidates []*group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	missed := slices.DeleteFunc(slices.Clone(candidates), func(g *group) bool { return !g.missed || g.postponed || c.groups[g.name] != g })
	if len(missed) == 0 || l.ctx.Err() != nil {
		return // the next connection reports the gap
	}
	c.enqueue(groupGap("groups", missed...))
	for _, g := range missed {
		g.missed = false
		c.enqueue(frame{Type: "position", GPos: g.received, to: []*group{g}, moves: true})
	}
}

func groupGap(reason string, groups ...*group) frame {
	f := frame{Type: "gap", Gap: Gap{Reason: reason}, to: groups}
	for _, g := range groups {
		f.Groups = append(f.Groups, g.name)
	}
	return f
}

// join joins a group on a line. If the line ends before the answer, the next one does it.
func (c *Client) join(l *line, g *group) {
	answer, ok := c.bind(l, g)
	judged := c.options.Token == nil // no newer token of the connection can lift a refusal
	if ok && c.mayLift(g, answer) {
		c.mu.Lock()
		g.missed = g.missed || g.known
		failures := g.failures
		c.mu.Unlock()
		again := c.hasToken(g)
		// No token of the connection makes up for a refused subscription token.
		if !judged && (!again || answer.Reason == "removed") {
			judged = c.refresh(l, failures)
			again = again || judged
		}
		if again {
			answer, ok = c.bind(l, g)
		}
	}
	if ok && (c.mayPass(g, answer) || !judged && c.mayLift(g, answer)) {
		c.postpone(l, g, answer)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !ok || c.groups[g.name] != g || !g.offered && l.ctx.Err() != nil:
	case answer.Type == "ok":
		c.confirm(g)
	default:
		delete(c.groups, g.name)
		g.settle(fmt.Errorf("%s: %w", g.name, answer.err()))
		if g.known && answer.Reason == "removed" {
			c.setAside(g)
		} else {
			c.refused[g.name] = g
		}
		if g.known {
			c.enqueue(groupGap(cmp.Or(answer.Reason, fmt.Sprint(answer.Code)), g))
		}
	}
}

// mayLift reports whether a new token could lift a refusal. After a removal, only the application may ask for the group again.
func (c *Client) mayLift(g *group, answer frame) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	asked := !g.known || g.removed || g.invited
	return c.groups[g.name] == g && (answer.Code == "forbidden" || answer.Reason == "removed" && asked)
}

// mayPass reports whether the response to a bind is a refusal that is not the application's decision.
func (c *Client) mayPass(g *group, answer frame) bool {
	switch cmp.Or(answer.Reason, fmt.Sprint(answer.Code)) {
	case "group", "keys", "busy", "no_presence":
		return true
	case "forbidden":
		return c.hasToken(g)
	}
	return false
}

// postpone reports a refusal, and joins the group again after a growing delay. Postponed groups ask together, so that
// they share the requests for the connection's token.
func (c *Client) postpone(l *line, g *group, refusal frame) {
	c.mu.Lock()
	g.postponed = true
	g.missed = g.missed || g.known
	g.failures++
	if l.retry == nil {
		limit := retryLimit(g.failures)
		l.retry = make(chan struct{})
		l.tasks.Go(func() { // ends with the line
			l.wait(limit/2 + c.random(limit/2))
			c.update(func() {
				close(l.retry)
				l.retry = nil
			})
		})
	}
	retry := l.retry
	c.mu.Unlock()
	c.report(fmt.Errorf("%s: %w", g.name, refusal.err()))
	l.tasks.Go(func() { // ends with the line
		if <-retry; l.ctx.Err() == nil {
			c.join(l, g)
			c.reportMissed(l, []*group{g})
		}
	})
}

// setAside keeps a group from which a back end has removed the user, in case it adds them again. The caller holds c.mu.
func (c *Client) setAside(g *group) {
	delete(c.groups, g.name)
	c.removed[g.name] = g
	g.removed, g.invited = true, false
	g.token.refuse() // an invitation comes with a new one
	g.received = ""  // a replay from this position would include the time outside the group
}

// restore undoes setAside, and queues a gap for the messages since the removal. The caller holds c.mu.
func (c *Client) restore(g *group) {
	delete(c.removed, g.name)
	c.groups[g.name] = g
	g.missed = false
	c.enqueue(groupGap("groups", g))
}

// bind sends the command if the group is still wanted, and reports whether the node has answered.
func (c *Client) bind(l *line, g *group) (_ frame, ok bool) {
	bind, ok := c.bindCommand(l, g)
	if !ok || !l.enter(l.commands) {
		return frame{}, false
	}
	l.membership.Lock()
	if c.group(g.name) != g {
		l.membership.Unlock()
		l.leaveCommands(false)
		return frame{}, false
	}
	c.update(func() {
		bind.Last = c.unheld[g.name] || len(g.latecomers) > 0 // the node sends a member the last value only on request
		delete(c.unheld, g.name)
	})
	pending := c.post(l, bind)
	l.membership.Unlock()
	answer, err := l.await(pending)
	l.leaveCommands(answer.Type == "error")
	if answer.Code == "forbidden" || answer.Reason == "removed" {
		g.token.refuse()
	}
	return answer, err == nil
}

// confirm notes that the connection is in a group. The caller holds c.mu.
func (c *Client) confirm(g *group) {
	g.settle(nil)
	g.known, g.removed, g.invited = true, false, false
	g.postponed, g.failures = false, 0
	c.wakeBehind(g)
}

// recheck binds the groups again that a renewed token has made the connection leave. The node's
// refusal then reaches the application as a gap, as it does after a reconnect.
func (c *Client) recheck(l *line, renewal frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	lost := slices.DeleteFunc(c.sortedGroups(), func(g *group) bool {
		return !g.known || !renewal.More && !slices.Contains(renewal.Left, g.name)
	})
	l.tasks.Go(func() { c.joinAndReport(l, lost, lost) }) // ends with the line
}

// address notes the group position of a received frame and sets the frame's groups. It reports whether
// the frame is for handlers. The caller holds c.mu.
func (c *Client) address(f *frame) bool {
	gap := f.Type == "gap"
	c.notePosition(f)
	switch {
	case gap && f.Group == "":
		f.to = c.sortedGroups()
	case gap && f.Reason == "removed":
		f.Groups = []string{f.Group}
		if g := c.groups[f.Group]; g != nil && g.known && !g.invited { // else its join decides
			f.to = []*group{g}
			c.setAside(g)
		}
		return true
	case gap && f.Reason != "replay":
		return false // a refusal, which the hello has reported
	case gap:
		f.Groups = []string{f.Group}
	case f.Type == "" && c.removed[f.Group] != nil:
		c.restore(c.removed[f.Group])
	}
	if g := c.groups[f.Group]; g != nil && f.Group != "" {
		f.to = []*group{g}
		if f.Retained {
			f.only = g.latecomers
		}
		if f.Retained || gap || f.Type == "no_last" { // after a gap, the last value is for all listeners
			g.latecomers = nil
		}
		if gap || f.GPos != "" {
			g.received, f.moves = f.GPos, !g.missed // a stored position must not pass a gap that is still to come
		}
	} else if f.Group != "" && (f.Type == "" || f.Type == "chunk") {
		c.unheld[f.Group] = true
	}
	return true
}
