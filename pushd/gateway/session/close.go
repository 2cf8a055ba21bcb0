package session

import (
	"math/rand/v2"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// headTooLarge answers a request that does not end.
var headTooLarge = &wire.HTTPError{Status: 431, Code: "head_too_large",
	Message: "the request head is larger than 16 KiB; send fewer or shorter headers"}

// flushFirst tells whether what waits is still delivered before the goodbye.
func flushFirst(why push.CloseReason) bool {
	return why == push.CloseDrain || why == push.CloseKicked || why == push.CloseExpired
}

// manner is how a connection ends.
type manner uint8

const (
	graceful manner = iota // it is told why, after what may still be delivered
	answered               // the last it is to read is written already
	abort                  // nothing can be said any more
)

// end ends a connection at the end of the turn at the earliest. The client has
// close.wait to read and to leave: closing a socket at once would reset it if
// client bytes are unread, and lose what was sent. The first reason counts.
func (o *output) end(slot uint32, how manner, why push.CloseReason, detail string) {
	c := &o.conns[slot]
	if c.state == StateFree || c.is(flagDead) {
		return
	}
	if e := o.ends[slot]; detail != "" && e.detail == "" {
		e.detail = detail
		o.ends[slot] = e
	}
	if c.state != StateClosing {
		c.why = why
	}
	switch {
	case how == abort || how == graceful && c.proto == push.ProtoNone:
		c.set(flagDead)
	case c.state != StateClosing:
		if how == answered {
			c.set(flagClosed)
		}
		if how == answered || !flushFirst(why) {
			o.dropWaiting(slot, c)
		}
		o.free(&c.msg)
		c.msgLen = 0
		o.setState(slot, StateClosing)
		o.due(slot, dueClose, o.Knobs.CloseWait.Get())
	}
	o.markDirty(slot)
}

// ending is what the ring of closed connections is told of an end: why in words,
// and what waited when it was decided.
type ending struct {
	detail          string
	messages, bytes uint32
}

// dropWaiting gives up what the goodbye does not wait for.
func (o *output) dropWaiting(slot uint32, c *Conn) {
	if c.queue.Count > 0 {
		o.ends[slot] = ending{o.ends[slot].detail, c.queue.Count, c.queue.Bytes}
	}
	o.queues.DropWaiting(&c.queue, slot, push.DropClosed)
}

// part goes on with the end of a connection when all is written: first the
// close frame, then our half of the socket.
func (o *output) part(slot uint32, c *Conn) {
	switch {
	case !c.is(flagClosed):
		c.set(flagClosed)
		o.control(slot, c, c.protocol().Close(o.scratch[:0], c.why))
		o.markDirty(slot)
	case c.why == push.CloseClient && c.protocol().Duplex:
		o.end(slot, abort, c.why, "")
	case !c.is(flagShut):
		c.set(flagShut)
		o.tls.Bye(slot)
		_ = unix.Shutdown(int(c.fd), unix.SHUT_WR)
	}
}

// endPoll ends the response to a long poll. The user's next messages wait in
// its replay ring until it asks again.
func (t *Table) endPoll(slot uint32, c *Conn) {
	t.delivery.answered(slot, c)
	keep := c.is(flagKeep) && t.drain == nil
	if keep { // first, because the next poll may come to another loop at once, and would count as a second client
		t.members.leave(slot, c)
	}
	t.out.control(slot, c, append(t.scratch[:0], wire.LastChunk...))
	if !keep || c.is(flagDead) {
		t.out.end(slot, answered, push.ClosePollDone, "")
		return
	}
	delete(t.out.replaying, slot)
	if c.is(flagsTee) {
		t.tee.closed(slot, c, push.ClosePollDone)
	}
	t.totals.Open[c.proto]--
	t.totals.Open[push.ProtoNone]++
	rest := c.in
	n := c.inLen
	c.in, c.inLen = 0, 0
	c.proto = push.ProtoNone
	c.clear(flagAnswer | flagResume | flagTraced | flagExpires)
	t.leaveApp(c)
	t.queues.Reset(&c.queue, slot)
	// A new generation: what is still on its way to the old session is in the
	// ring too, and must not arrive twice.
	if c.gen++; c.gen == 0 {
		c.gen = 1
	}
	t.setState(slot, StateHandshake)
	if err := t.Loop.Rewatch(int(c.fd), uint64(c.gen)<<32|uint64(slot)); err != nil {
		t.out.end(slot, abort, push.CloseError, err.Error())
		return
	}
	t.handshakes.awaitRequest(slot, c)
	if rest != 0 {
		b := append([]byte(nil), t.buffers.Bytes(rest, int(n))...)
		t.buffers.Free(rest)
		t.in.plaintext(slot, c, b)
	}
}

// release closes the socket and leaves nothing behind but a row in the ring of
// closed connections.
func (t *Table) release(slot uint32, c *Conn) {
	why := c.why
	t.heartbeat.ended(slot, c)
	closed := t.epitaph(slot, c, t.out.ends[slot])
	t.Shared.Closed.Add(closed)
	if c.is(flagTraced) {
		t.trace.event(slot, c, pushdapi.TraceEvent{Event: "close", Note: why.String()})
	}
	t.members.leave(slot, c)
	delete(t.out.replaying, slot)
	if c.is(flagsTee) {
		t.tee.closed(slot, c, why)
	}
	t.history.closing = closed.User
	t.queues.Discard(&c.queue, slot, push.DropClosed)
	t.history.closing = ""
	t.recordClose(&closed)
	for _, r := range []*slab.Ref{&c.in, &c.msg, &c.ctl} {
		t.free(r)
	}
	t.freePeer(slot, c)
	t.leaveApp(c)
	t.totals.Closed[why]++
	t.totals.Open[c.proto]--
	delete(t.out.ends, slot)
	if c.is(flagClosed) || c.unfinished() && why != push.CloseGone {
		t.tls.Bye(slot)
	}
	t.tls.Free(slot)
	t.hangUp(slot, int(c.fd))
	t.Loop.CloseFD(int(c.fd))
	gen := c.gen
	*c = Conn{fd: -1, gen: gen}
	t.Cols.ClearSlot(slot)
	t.slots.Give(slot)
	t.Shared.Open.Add(-1)
}

// draining is the end of all connections of a loop, spread over a time.
type draining struct {
	cursor uint32
	window time.Duration
}

func (d *draining) stepping() bool { return d != nil && d.cursor != 0 }

// drainSlice is the number of connections told in one turn.
const drainSlice = 256

// Drain stops listening, tells every client to come back elsewhere, and closes
// them spread over window. Call it on the loop.
func (t *Table) Drain(window time.Duration) {
	t.Loop.Refuse()
	t.drain = &draining{cursor: 1, window: window}
}

func (t *Table) stepDrain() {
	d := t.drain
	if !d.stepping() {
		return
	}
	for n := 0; n < drainSlice && d.cursor < t.slots.High(); n++ {
		slot := d.cursor
		d.cursor++
		c := &t.conns[slot]
		switch {
		case c.unfinished():
			t.out.end(slot, abort, push.CloseDrain, "")
		case c.state == StateOpen:
			after := time.Duration(rand.Int64N(int64(d.window) + 1))
			t.sayDrain(slot, c, after)
		}
	}
	if d.cursor >= t.slots.High() {
		d.cursor = 0
	}
}

// CloseAll ends every connection at once. Call it on the loop.
func (t *Table) CloseAll(why push.CloseReason) {
	for slot := uint32(1); slot < t.slots.High(); slot++ {
		if c := &t.conns[slot]; c.state != StateFree {
			t.out.end(slot, abort, why, "")
			t.release(slot, c)
		}
	}
	t.delivery.stop()
	t.queues.Bin().Flush()
}
