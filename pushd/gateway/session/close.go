package session

import (
	"math/rand/v2"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// endPoll ends the response to a long poll. The user's next messages wait in
// its replay ring until it asks again.
func (t *Table) endPoll(slot uint32, c *conn.Conn) {
	t.delivery.Answered(slot, c)
	keep := c.Is(conn.FlagKeep) && t.drain == nil
	if keep { // first, because the next poll may come to another loop at once, and would count as a second client
		t.members.Leave(slot, c)
	}
	t.out.Control(slot, c, append(t.Scratch[:0], wire.LastChunk...))
	if !keep || c.Is(conn.FlagDead) {
		t.out.End(slot, output.Answered, push.ClosePollDone, "")
		return
	}
	t.out.Reset(slot)
	if c.Is(conn.FlagsTee) {
		t.tee.Ended(slot, c, push.ClosePollDone)
	}
	t.Totals.Open[c.Proto]--
	t.Totals.Open[push.ProtoNone]++
	rest := c.In
	n := c.InLen
	c.In, c.InLen = 0, 0
	c.Proto = push.ProtoNone
	c.Clear(conn.FlagAnswer | conn.FlagResume | conn.FlagTraced | conn.FlagExpires)
	t.LeaveApp(c)
	t.Queues.Reset(&c.Queue, slot)
	// A new generation: what is still on its way to the old session is in the
	// ring too, and must not arrive twice.
	if c.Gen++; c.Gen == 0 {
		c.Gen = 1
	}
	t.SetState(slot, conn.StateHandshake)
	if err := t.Loop.Rewatch(int(c.FD), uint64(c.Gen)<<32|uint64(slot)); err != nil {
		t.out.End(slot, output.Abort, push.CloseError, err.Error())
		return
	}
	t.handshakes.AwaitRequest(slot, c)
	if rest != 0 {
		b := append([]byte(nil), t.Buffers.Bytes(rest, int(n))...)
		t.Buffers.Free(rest)
		t.in.Plaintext(slot, c, b)
	}
}

// release closes the socket and leaves nothing behind but a row in the ring of
// closed connections.
func (t *Table) release(slot uint32, c *conn.Conn) {
	why := c.Why
	t.heartbeat.Ended(slot, c)
	closed := t.epitaph(slot, c, t.out.TakeEnding(slot))
	t.Shared.Closed.Add(closed)
	if c.Is(conn.FlagTraced) {
		t.trace.Event(slot, c, pushdapi.TraceEvent{Event: "close", Note: why.String()})
	}
	t.members.Leave(slot, c)
	t.out.Reset(slot)
	t.SetProfile(slot, nil)
	if c.Is(conn.FlagsTee) {
		t.tee.Ended(slot, c, why)
	}
	t.Recording.Closing = closed.User
	t.Queues.Discard(&c.Queue, slot, push.DropClosed)
	t.Recording.Closing = ""
	t.RecordClose(&closed)
	for _, r := range []*slab.Ref{&c.In, &c.Msg, &c.Ctl} {
		t.Free(r)
	}
	t.FreePeer(slot, c)
	t.LeaveApp(c)
	t.Totals.Closed[why]++
	t.Totals.Open[c.Proto]--
	if c.Is(conn.FlagClosed) || c.Unfinished() && why != push.CloseGone {
		t.TLSConns.Bye(slot)
	}
	t.TLSConns.Free(slot)
	t.HangUp(slot, int(c.FD))
	t.Loop.CloseFD(int(c.FD))
	gen := c.Gen
	*c = conn.Conn{FD: -1, Gen: gen}
	t.Cols.ClearSlot(slot)
	t.Slots.Give(slot)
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
	for n := 0; n < drainSlice && d.cursor < t.Slots.High(); n++ {
		slot := d.cursor
		d.cursor++
		c := &t.Conns[slot]
		switch {
		case c.Unfinished():
			t.out.End(slot, output.Abort, push.CloseDrain, "")
		case c.State == conn.StateOpen:
			after := time.Duration(rand.Int64N(int64(d.window) + 1))
			t.sayDrain(slot, c, after)
		}
	}
	if d.cursor >= t.Slots.High() {
		d.cursor = 0
	}
}

// CloseAll ends every connection at once. Call it on the loop.
func (t *Table) CloseAll(why push.CloseReason) {
	for slot := uint32(1); slot < t.Slots.High(); slot++ {
		if c := &t.Conns[slot]; c.State != conn.StateFree {
			t.out.End(slot, output.Abort, why, "")
			t.release(slot, c)
		}
	}
	t.delivery.Stop()
	t.out.TrimTranslations(false)
	t.Queues.Bin().Flush()
}
