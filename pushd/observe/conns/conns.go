// Package conns answers about single connections: it asks the loop that owns
// them, and watches one for a while with all that its node does meanwhile.
package conns

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// ErrNotFound is the answer for a connection that does not exist any more.
var ErrNotFound = broker.ErrGone

// Conns are the connections of a node. All fields must be set.
type Conns struct {
	Node  string // its name
	Loops *figures.Loops

	// Standstill returns seconds in which the node did not run though it had to:
	// all since the start, and the longest lately.
	Standstill func() (total, longest float64)
	// Delay says where late messages wait before they reach the node; nil if none are late.
	Delay func() *pushdapi.Delay
	// Unreachable returns the nodes that this node cannot reach, and the node that owns a user when all work.
	Unreachable func(user string) (nodes []string, owner string)

	topMu  sync.Mutex
	top    stats.Scanner
	traces traces
}

// on runs f on the loop that owns a connection, or returns ErrNotFound.
func (c *Conns) on(ctx context.Context, h push.Handle, f func(*session.Table)) error {
	if h.Loop() >= len(c.Loops.All) || h.Node() != c.Loops.Shared.Node {
		return ErrNotFound
	}
	l := c.Loops.All[h.Loop()]
	return l.Do(ctx, func() { f(l.Table) })
}

// Top returns the worst connections.
func (c *Conns) Top(ctx context.Context, q stats.Query) (pushdapi.Top, error) {
	q.Node = c.Node
	var srcs []stats.Source
	for _, l := range c.Loops.All {
		srcs = append(srcs, l.Table.Source())
	}
	if !q.Select.All() || q.GroupBy != "" {
		return c.census(ctx, q, srcs)
	}
	// One query at a time, so that its buffers are used again; each takes
	// about a millisecond per million connections.
	c.topMu.Lock()
	defer c.topMu.Unlock()
	return c.top.Top(q, c.nowMS(), srcs), nil
}

func (c *Conns) nowMS() uint64 { return uint64(c.Loops.Shared.Clock.Now()) / 1e6 }

// explainFor is how long a connection is watched to be explained in short.
const explainFor = 500 * time.Millisecond

// Conn explains a connection, or returns ErrNotFound.
func (c *Conns) Conn(ctx context.Context, h push.Handle) (pushdapi.Conn, error) {
	w, err := c.Watch(ctx, h, explainFor)
	return w.Conn, err
}

// found is an answer of a loop about a connection that may be gone.
type found[T any] struct {
	v  T
	ok bool
}

// ask has the loop that owns a connection answer. A loop that is late answers
// into memory that nobody reads any more.
func ask[T any](ctx context.Context, c *Conns, h push.Handle, f func(*session.Table) (T, bool)) (v T, err error) {
	answer := new(found[T])
	err = c.on(ctx, h, func(t *session.Table) { answer.v, answer.ok = f(t) })
	switch {
	case errors.Is(err, reactor.ErrEnded), err == nil && !answer.ok:
		return v, ErrNotFound
	case err != nil:
		return v, err
	}
	return answer.v, nil
}

func (c *Conns) describe(ctx context.Context, h push.Handle) (d pushdapi.Conn, at time.Time, err error) {
	d, err = ask(ctx, c, h, func(t *session.Table) (pushdapi.Conn, bool) { return t.Describe(h) })
	d.Node, d.DroppedBy = c.Node, c.Loops.Publisher.Refused(d.User)
	_, d.NodeStandstill = c.Standstill()
	return d, time.Now(), err
}

// Kick ends a connection, or returns ErrNotFound.
func (c *Conns) Kick(ctx context.Context, h push.Handle, why push.CloseReason) error {
	_, err := ask(ctx, c, h, func(t *session.Table) (struct{}, bool) { return struct{}{}, t.Kick(h, why) })
	return err
}

// Brief answers the publishers' questions about connections, who wait no longer
// than briefly for a loop. It is a broker.Sessions.
type Brief struct{ *Conns }

const briefly = 500 * time.Millisecond

// Kick ends a connection, or returns ErrNotFound.
func (b Brief) Kick(h push.Handle, why push.CloseReason) error {
	ctx, cancel := context.WithTimeout(context.Background(), briefly)
	defer cancel()
	return b.Conns.Kick(ctx, h, why)
}

// Revoke applies a revocation to a connection. It returns ErrNotFound if that has changed nothing.
func (b Brief) Revoke(h push.Handle, e revocation.Entry) error {
	ctx, cancel := context.WithTimeout(context.Background(), briefly)
	defer cancel()
	_, err := ask(ctx, b.Conns, h, func(t *session.Table) (struct{}, bool) { return struct{}{}, t.Revoke(h, e) })
	return err
}

// Describe asks for a connection without any comparison.
func (b Brief) Describe(h push.Handle) (pushdapi.UserConn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), briefly)
	defer cancel()
	d, _, err := b.describe(ctx, h)
	return pushdapi.UserConn{ConnRow: d.ConnRow, Groups: d.Groups}, err
}

// Move makes a connection a member of a group, or none, or returns ErrNotFound.
// refused says why it is not.
func (b Brief) Move(h push.Handle, group string, in bool) (refused, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), briefly)
	defer cancel()
	return ask(ctx, b.Conns, h, func(t *session.Table) (error, bool) { return t.Move(h, group, in) })
}

// rollSlice is how many members of a group a loop tells in one turn.
const rollSlice = 1024

// Members counts the connections by which each user is in a group, which are 0 between two long polls. The error says
// that a loop did not answer before ctx was done.
func (c *Conns) Members(ctx context.Context, group string) (map[string]int, error) {
	users := make(chan map[string]int, 1)
	go func() { users <- c.members(group) }() // ends with the walk, which must not stop half way
	select {
	case m := <-users:
		return m, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *Conns) members(group string) map[string]int {
	users := map[string]int{}
	count := func(names []string, connections int) {
		for _, u := range names {
			users[u] += connections
		}
	}
	routes := c.Loops.Shared.Router
	id, on := routes.GroupLookup([]byte(group))
	for i, l := range c.Loops.All {
		for cursor, done := uint32(0), !on.Has(i); !done; {
			if l.Do(context.Background(), func() {
				cursor, done = l.Table.Roll(id, cursor, rollSlice, func(names []string) { count(names, 1) })
			}) != nil {
				break // the loop has ended
			}
		}
	}
	count(routes.Polling(group), 0) // last, so that it has the polls that have ended during the walk
	return users
}
