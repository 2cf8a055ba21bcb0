package session

import (
	"math/rand/v2"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/httplimit"
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// endPoll ends the response to a long poll. The user's next messages wait in
// its replay ring until it asks again.
func (t *Table) endPoll(slot uint32, c *conn.Conn) {
	t.node.Router.NotePollEnd(t.loop.Index, t.conns.Users(slot), t.members.GroupNames(c))
	keep := c.Is(conn.FlagKeep) && t.drain == nil
	if keep { // first, because the next poll may come to another loop at once, and would count as a second client
		t.members.Leave(slot, c)
	}
	t.out.Control(slot, c, append(t.conns.Scratch(), wire.LastChunk...))
	if !keep || c.Is(conn.FlagDead) {
		t.out.End(slot, output.Answered, push.ClosePollDone, "")
		return
	}
	if c.Is(conn.FlagsTee) {
		t.instruments.Tee.Ended(slot, c, push.ClosePollDone)
	}
	t.awaitNextRequest(slot, c, t.node.Knobs.HandshakeTimeout.Get(), nil)
}

// afterAPIRequest keeps a back end's connection open for as long as the API listeners do.
func (t *Table) afterAPIRequest(slot uint32, c *conn.Conn, input []byte) {
	c.Set(conn.FlagKeep)
	t.awaitNextRequest(slot, c, httplimit.Idle, input)
}

// awaitNextRequest reuses a connection after a response. input is added to the bytes that were already received.
func (t *Table) awaitNextRequest(slot uint32, c *conn.Conn, timeout time.Duration, input []byte) {
	err := t.conns.Reuse(slot)
	if err != nil {
		t.out.End(slot, output.Abort, push.CloseError, err.Error())
		return
	}
	t.handshakes.AwaitRequest(slot, c, timeout)
	t.in.Plaintext(slot, c, input) // a pipelined request
}

// release closes the socket and leaves nothing behind but a row in the ring of
// closed connections.
func (t *Table) release(slot uint32, c *conn.Conn) {
	if c.Is(conn.FlagListenerCheck) {
		t.free(slot, c)
		return
	}
	t.heartbeat.Ended(slot, c)
	closed := t.epitaph(slot, c, t.out.TakeEnding(slot))
	if !c.Is(conn.FlagCheckUser) { // the test logins would displace the real clients
		t.node.Meters.Closed.Add(closed)
	}
	t.conns.CountClose(c, &closed)
	t.handshakes.CountAbandoned(slot, c)
	t.instruments.History.Closing(closed.User)
	t.free(slot, c)
	t.instruments.History.Closed(&closed)
}

// free ends a session and closes its socket, without a record in this process.
func (t *Table) free(slot uint32, c *conn.Conn) {
	if c.Is(conn.FlagTraced) {
		t.instruments.Trace.Event(slot, c, pushdapi.TraceEvent{Event: "close", Note: c.Why.String()})
	}
	t.members.Leave(slot, c)
	if c.Is(conn.FlagsTee) {
		t.instruments.Tee.Ended(slot, c, c.Why)
	}
	t.conns.Discard(slot, c)
	t.out.TakeEnding(slot)
	t.releaseBuffers(slot)
	t.conns.Release(slot)
}

// releaseBuffers frees the unfinished input, output and login of a connection.
func (t *Table) releaseBuffers(slot uint32) {
	t.in.Release(slot)
	t.out.Release(slot)
	t.handshakes.Release(slot)
	t.relay.Release(slot)
}

// draining is the end of all connections of a loop, spread over a time.
type draining struct {
	cursor uint32
	window time.Duration
	until  int64 // ns clock, from which the loop waits for no client
}

func (d *draining) stepping() bool { return d != nil && d.cursor != 0 }

// drainSlice is the number of connections told in one turn.
const drainSlice = 256

// Drain stops listening, tells every client to come back elsewhere, and closes
// them spread over window. After limit, it no longer waits for clients that have had their goodbye. Call it on the loop.
func (t *Table) Drain(window, limit time.Duration) {
	t.loop.Refuse()
	t.handshakes.Stop()
	t.relay.Drain()
	t.drain = &draining{cursor: 1, window: window, until: t.loop.Now() + int64(limit)}
}

// cutOffLate ends the closing connections of a drain whose time is up, such as those of sleeping phones. It runs before
// the deadlines of a tick, so each goodbye has been written.
func (t *Table) cutOffLate() {
	if t.drain == nil || t.loop.Now() < t.drain.until {
		return
	}
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		if c := t.conns.Conn(slot); c.State() == conn.StateClosing {
			t.out.End(slot, output.Abort, c.Why, "")
		}
	}
}

// turnAway refuses the request of an unfinished connection, or closes the connection if it has sent none.
func (t *Table) turnAway(slot uint32, c *conn.Conn) {
	if !c.Is(conn.FlagDead) {
		t.in.Readable(slot, false)
	}
	if c.Unfinished() && !c.Is(conn.FlagDead) {
		t.reparse(slot, c)
	}
	if c.Unfinished() {
		t.out.End(slot, output.Abort, push.CloseDrain, "")
	}
}

func (t *Table) stepDrain() {
	d := t.drain
	if !d.stepping() {
		return
	}
	for n := 0; n < drainSlice && d.cursor < t.conns.High(); n++ {
		slot := d.cursor
		d.cursor++
		c := t.conns.Conn(slot)
		switch {
		case c.Unfinished():
			t.turnAway(slot, c)
		case c.State() == conn.StateOpen:
			after := time.Duration(rand.Int64N(int64(d.window) + 1))
			t.sayDrain(slot, c, after)
		}
	}
	if d.cursor >= t.conns.High() {
		d.cursor = 0
	}
}

// CloseAll ends every connection at once. Call it on the loop.
func (t *Table) CloseAll(why push.CloseReason) { t.closeAll(why, t.release) }

// CutOff is CloseAll for a process that is about to exit. It saves the time for records that nobody could read.
func (t *Table) CutOff() { t.closeAll(push.CloseDrain, t.free) }

func (t *Table) closeAll(why push.CloseReason, release func(slot uint32, c *conn.Conn)) {
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		if c := t.conns.Conn(slot); c.State() != conn.StateFree {
			t.out.End(slot, output.Abort, why, "")
			release(slot, c)
		}
	}
	t.delivery.Stop()
	t.out.TrimTranslations(false)
	t.conns.Queues.Bin().Flush()
}
