package conn

import (
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// A client that does not answer has usually left: its phone is in a pocket, or its laptop is closed. It is owed no
// messages until it shows a sign of life.

// Silent reports whether the client has stopped answering.
func (c *Conn) Silent() bool { return c.Is(flagSilent) }

// Overdue records that a client has owed a pong or a TCP acknowledgement for over a second. That makes the client
// silent, unless it is known to be slow. reason is that of service.Behind.
func (r *Records) Overdue(slot uint32, c *Conn, reason string, forMS uint32) {
	if c.State() != StateOpen || c.Is(flagsUnmeasured) {
		return
	}
	switch r.wakes.Overdue(slot, r.NowMS) {
	case pushdapi.UserUnserved:
		r.Fail(slot, c, service.Behind, reason)
	case pushdapi.UserSilent:
		r.accountQueue(slot, c)
		r.Ledger.Of(c.Queue.App).WaiveAll(uint64(c.Queue.Count))
		c.Set(flagSilent)
		r.Cols.SetSilent(slot, max(1, r.NowMS-forMS))
		r.reportState(slot, c)
	}
}

// Alive records a sign of life: the client has sent something, or has taken bytes that were overdue.
func (r *Records) Alive(slot uint32, c *Conn) {
	if c.Is(flagSilent | flagUnserved) {
		r.wakes.Alive(slot, c.Silent(), r.NowMS)
	}
	if !c.Silent() {
		return
	}
	r.accountQueue(slot, c)
	r.Ledger.Of(c.Queue.App).Owe(uint64(c.Queue.Count))
	c.Clear(flagSilent)
	r.Cols.SetSilent(slot, 0)
	r.reportState(slot, c)
}

// recheck pings a client that has recently answered late, if it gets messages.
func (r *Records) recheck(slot uint32) {
	const activeMS = 30_000
	if q := &r.conns[slot].Queue; r.Queues.Window(q) != nil && !r.Queues.Idle(q, r.NowMS, activeMS) {
		r.Ping(r.Handle(slot))
	}
}

// accountQueue counts the messages that were queued in this loop iteration under the connection's present state.
func (r *Records) accountQueue(slot uint32, c *Conn) {
	if c.Queue.Count > 0 {
		r.Account(slot, c, service.Deliveries{}, 0)
	}
}

// reportState passes the state of a connection on to the census.
func (r *Records) reportState(slot uint32, c *Conn) {
	state := pushdapi.UserServed
	switch {
	case !c.Is(flagCounted):
		return
	case c.Silent():
		state = pushdapi.UserSilent
	case c.Is(flagUnserved):
		state = pushdapi.UserUnserved
	}
	r.census.SetState(c.Queue.App, uint64(r.Handle(slot)), state)
}
