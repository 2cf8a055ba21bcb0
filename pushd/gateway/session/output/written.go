package output

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// writeResult is a write to a socket, and how much of it the socket took.
type writeResult struct {
	headOff   int        // bytes of the first frame that an earlier write took
	ctl       int        // bytes of control frames
	frames    []int      // as in batch
	positions []wire.Pos // as in batch
	n         int
	full      bool
	err       error
}

// settle removes the bytes that a socket has taken from the connection's queue.
func (o *Writer) settle(slot uint32, c *conn.Conn, w *writeResult) (out, bytes uint32) {
	if w.err != nil {
		o.End(slot, Abort, push.CloseGone, w.err.Error())
		return 0, 0
	}
	n, headOff, ctl := w.n, w.headOff, w.ctl
	o.taken += uint64(n)
	if w.full {
		o.stalled(slot, c)
	}
	i := 0 // frames that are whole
	if headOff > 0 && len(w.frames) > 0 {
		rest := w.frames[0] - headOff
		if n < rest {
			c.Queue.HeadOff += uint32(n)
			return 0, 0
		}
		n -= rest
		i = 1
	}
	took := min(n, ctl)
	o.controlSent(&o.states[slot], took)
	n -= took
	for ; i < len(w.frames) && n >= w.frames[i]; i++ {
		n -= w.frames[i]
	}
	if o.conns.TLSConns.Waiting(slot) {
		c.Queue.Sealed = uint8(i) // counted by drain
	} else {
		out, bytes = o.wrote(slot, c, i)
	}
	c.Queue.HeadOff = 0
	if i < len(w.frames) {
		c.Queue.HeadOff = uint32(n)
	}
	if c.Queue.HeadOff > 0 && o.positions != nil {
		o.begun[slot] = w.positions[i]
	} else if headOff > 0 {
		delete(o.begun, slot)
	}
	return out, bytes
}

// stalled notes that a socket takes no more; EPOLLOUT will tell when it does.
func (o *Writer) stalled(slot uint32, c *conn.Conn) {
	o.conns.Totals.WouldWait++
	c.Set(conn.FlagBlocked)
	if c.Is(conn.FlagTraced) {
		o.trace.Event(slot, c, pushdapi.TraceEvent{Event: "stall", Note: "the socket's send buffer is full"})
	}
}

// drain writes what TLS has sealed before. Its messages count once all of it is
// in the socket.
func (o *Writer) drain(slot uint32, c *conn.Conn) (out, bytes uint32) {
	o.countWrite(c)
	if err := o.conns.TLSConns.Drain(slot); err != nil {
		o.End(slot, Abort, push.CloseGone, err.Error())
		return 0, 0
	}
	if o.conns.TLSConns.Waiting(slot) {
		o.stalled(slot, c)
		return 0, 0
	}
	return o.wrote(slot, c, int(c.Queue.Sealed))
}

// wrote removes the first n messages, which are now wholly in the socket.
func (o *Writer) wrote(slot uint32, c *conn.Conn, n int) (out, bytes uint32) {
	now := o.node.Clock.Now()
	for range n {
		bytes += o.queues.Head(&c.Queue).Len
		o.pop(slot, c, now)
	}
	return uint32(n), bytes
}

// pop removes the first message, which is now wholly in the socket.
func (o *Writer) pop(slot uint32, c *conn.Conn, now int64) {
	n := o.queues.Head(&c.Queue)
	meta := o.node.Messages.Meta(n.Msg)
	local := o.meter.Delivered(slot, c.Opened(), meta, now)
	earlier := time.Duration(now-meta.At) - local
	if meta.Stored && meta.Transit == 0 { // it may have been read from the store only for this connection
		earlier = max(earlier, o.conns.StoredBefore(slot, c, n.Msg))
	}
	o.written.Add(o.conns.Delivered(slot, c, meta.Transit.Duration(), earlier, local))
	o.history.Written(o.conns.Handle(slot), n.Msg, now)
	if c.Is(conn.FlagTraced) {
		o.trace.Written(slot, c, n)
	}
	if n.Sum != 0 {
		o.sums[slot].told = n.Sum
	}
	if o.positions != nil {
		o.positions.Written(slot, c, n)
	}
	o.queues.Pop(&c.Queue)
}
