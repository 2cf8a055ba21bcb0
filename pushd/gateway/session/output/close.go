package output

import (
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// flushFirst tells whether what waits is still delivered before the goodbye.
func flushFirst(why push.CloseReason) bool {
	return why == push.CloseDrain || why == push.CloseKicked || why == push.CloseExpired || why == push.ClosePollDone
}

// Manner is how a connection ends.
type Manner uint8

const (
	Graceful Manner = iota // it is told why, after what may still be delivered
	Answered               // the last it is to read is written already
	Abort                  // nothing can be said any more
)

// End ends a connection at the end of the turn at the earliest. The client has
// close.wait to read and to leave: closing a socket at once would reset it if
// client bytes are unread, and lose what was sent. The first reason counts.
func (o *Writer) End(slot uint32, how Manner, why push.CloseReason, detail string) {
	c := o.conns.Conn(slot)
	if c.State() == conn.StateFree || c.Is(conn.FlagDead) {
		return
	}
	if e := o.endings[slot]; detail != "" && e.Detail == "" {
		e.Detail = detail
		o.endings[slot] = e
	}
	if c.State() != conn.StateClosing {
		c.Why = why
		o.conns.NoteDrops(slot, c)
	}
	switch {
	case how == Abort || how == Graceful && c.Proto() == push.ProtoNone:
		c.Set(conn.FlagDead)
	case c.State() != conn.StateClosing:
		if how == Answered {
			c.Set(conn.FlagClosed)
		}
		if how == Answered || !flushFirst(why) {
			o.dropWaiting(slot, c)
		}
		o.conns.SetState(slot, conn.StateClosing)
		o.conns.Due(slot, conn.DueClose, o.node.Knobs.CloseWait.Get())
	}
	o.conns.MarkDirty(slot)
}

// Ending is what the ring of closed connections is told of an end: why in words,
// and what waited when it was decided.
type Ending struct {
	Detail          string
	Messages, Bytes uint32
	App             string // of a client that was refused, and so never counted as one of the application's connections
	Refused         bool   // the connect was refused
	ClaimedUser     string // that the refused client has named; not verified
}

// SetRefused marks the ending of a connection as a refusal.
func (o *Writer) SetRefused(slot uint32, claimedUser string) {
	e := o.endings[slot]
	e.Refused, e.ClaimedUser = true, claimedUser
	o.endings[slot] = e
}

// SetRefusedApp sets Ending.App of a connection that is about to end.
func (o *Writer) SetRefusedApp(slot uint32, app string) {
	e := o.endings[slot]
	e.App = app
	o.endings[slot] = e
}

// RefusedApp returns the value of SetRefusedApp.
func (o *Writer) RefusedApp(slot uint32) string { return o.endings[slot].App }

// TakeEnding returns and forgets the ending of a connection that is being released.
func (o *Writer) TakeEnding(slot uint32) Ending {
	e := o.endings[slot]
	delete(o.endings, slot)
	return e
}

// dropWaiting gives up what the goodbye does not wait for.
func (o *Writer) dropWaiting(slot uint32, c *conn.Conn) {
	if c.Queue.Count > 0 {
		e := o.endings[slot]
		e.Messages, e.Bytes = c.Queue.Count, c.Queue.Bytes
		o.endings[slot] = e
	}
	o.queues.DropWaiting(&c.Queue, slot, push.DropClosed)
}

// awaitsCloseFrame reports whether the socket stays open until the client has answered the Close frame. Firefox
// discards the last frames if the socket ends earlier. After an invalid frame, the answer could not be decoded.
func awaitsCloseFrame(c *conn.Conn) bool {
	return c.Protocol().Duplex && c.Why != push.CloseProtocol && c.Why != push.CloseUTF8 && c.Why != push.CloseOversize
}

// Part goes on with the end of a connection when all is written: first the
// close frame, then our half of the socket, unless a WebSocket client has to answer first.
func (o *Writer) Part(slot uint32, c *conn.Conn) {
	switch {
	case !c.Is(conn.FlagClosed):
		c.Set(conn.FlagClosed)
		o.Control(slot, c, c.Protocol().Close(o.conns.Scratch(), c.Why))
		o.conns.MarkDirty(slot)
	case c.Why == push.CloseClient && c.Protocol().Duplex:
		o.End(slot, Abort, c.Why, "")
	case awaitsCloseFrame(c):
	case !c.Is(conn.FlagShut):
		c.Set(conn.FlagShut)
		o.conns.TLSConns.Bye(slot)
		_ = unix.Shutdown(c.FD(), unix.SHUT_WR)
	}
}
