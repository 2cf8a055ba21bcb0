package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// Member is a user in a presence group.
type Member struct {
	User string          `json:"user"`
	Info json.RawMessage `json:"info"` // the member_info claim of their token; nil without one
}

// Members is all members of a presence group, on all nodes.
type Members struct {
	Group   string
	List    []Member // sorted by User; shared by the group's subscriptions, so do not change it
	Crowded bool     // the group has too many members for a list
}

const idsMax = 32 // of earlier connections, whose own messages may still be replayed

// ID names the current connection for the Except of a message. It is empty until the first connection is open.
func (c *Client) ID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.ids) == 0 {
		return ""
	}
	return c.ids[len(c.ids)-1]
}

// Publish sends data, as JSON, to the group's other connections, and returns when the node has it. A token must
// allow that. The event name may be empty. It fails like Client.Up, or with an *Error such as "forbidden" or "rate".
func (s *Subscription) Publish(ctx context.Context, event string, data any) error {
	return s.client.call(ctx, command{Type: "publish", Group: s.group.name, Event: event}, data)
}

// wants returns what the subscriptions of a group need for a join. The newest token function counts. The caller holds
// Client.mu.
func (g *group) wants() (token func(context.Context) (string, error), members bool) {
	for _, s := range slices.Backward(g.subscriptions) {
		if members = members || s.options.OnMembers != nil; token == nil {
			token = s.options.Token
		}
	}
	return token, members
}

// wants is group.wants for a caller without the lock.
func (c *Client) wants(g *group) (token func(context.Context) (string, error), members bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return g.wants()
}

// hasToken reports whether the application has said yes to a group, by a subscription token.
func (c *Client) hasToken(g *group) bool {
	source, _ := c.wants(g)
	text, _ := g.token.current()
	return source != nil && text != ""
}

// bindCommand returns the command that joins a group, or false if the line ends before there is a token.
func (c *Client) bindCommand(l *line, g *group) (command, bool) {
	began := time.Now()
	for retries := 0; ; retries++ {
		token, members := c.wants(g)
		bind := command{Type: "bind", Group: g.name, Resume: true, Members: members}
		if token == nil {
			return bind, true
		}
		var err error
		bind.Token, err = g.token.get(l.ctx, c.life, token)
		if err == nil {
			return bind, true
		}
		if l.ctx.Err() == nil && !errors.Is(err, context.Canceled) {
			c.report(fmt.Errorf("%s: cannot get a subscription token: %w", g.name, err))
			if waited := time.Since(began); waited >= reportAfter {
				c.reportOnLine(l, "subscribe", "error", waited)
			}
		}
		if !l.wait(c.random(backoff.Delay(retries, time.Second, 10*time.Second))) {
			return bind, false
		}
	}
}

// bindAgain gives a group that is joined already the token and the list that a further subscription wants.
func (c *Client) bindAgain(l *line, g *group) {
	if answer, ok := c.bind(l, g); ok && answer.Type != "ok" {
		c.report(fmt.Errorf("%s: %w", g.name, answer.err()))
	}
}

// noteID remembers the ID in a hello.
func (c *Client) noteID(hello frame) {
	c.update(func() { c.ids = append(c.ids[max(0, len(c.ids)-idsMax+1):], hello.Epoch+"/"+hello.Conn) })
}

// hideOwn hides the replay of a message that left out an earlier connection. The caller holds c.mu.
func (c *Client) hideOwn(f *frame) {
	if f.Except != "" && slices.Contains(c.ids, f.Except) {
		f.Type = "position" // no handler gets it, but its position counts
	}
}

// roster is the member list of a group. Client.mu guards it.
type roster struct {
	members  map[string]Member // nil until a list has come
	complete bool
}

// apply returns the list after a frame, or nil if the frame changes none or the list is incomplete.
func (r *roster) apply(f *frame) *Members {
	switch {
	case f.Type == "members":
		if r.complete = !f.More; !f.Append || r.members == nil {
			r.members = map[string]Member{}
		}
		for _, m := range f.Members {
			r.members[m.User] = m
		}
	case f.Type == "join" && r.members != nil:
		r.members[f.User] = Member{f.User, f.Info}
	case f.Type == "leave":
		delete(r.members, f.User)
	default:
		return nil
	}
	if !r.complete {
		return nil
	}
	list := slices.SortedFunc(maps.Values(r.members), func(a, b Member) int { return strings.Compare(a.User, b.User) })
	return &Members{Group: f.Group, List: list, Crowded: f.Crowded}
}
