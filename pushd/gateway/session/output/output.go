// Package output writes queued messages and control frames to the sockets of a loop, and ends connections.
package output

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
)

// Writer is all that goes to clients: messages from their queues, control
// frames, goodbyes.
type Writer struct {
	*conn.Records
	trace     *instrument.Tracing
	tee       *instrument.Tee
	meter     *instrument.Meter
	mail      *mailbox.Set
	Ends      map[uint32]Ending   // of connections about to close
	replaying map[uint32]bool     // slots whose replay continues as their queue drains
	begun     map[uint32]wire.Pos // by slot, of a frame that is partly written: a bind or login must not change the rest
	unknown   map[push.Handle]int // see Announce
	twins     twins
	next      batch
	together  together
	deflating deflating
	taken     uint64 // bytes that sockets took
}

// New returns the output of a loop.
func New(r *conn.Records, trace *instrument.Tracing, mirror *instrument.Tee, figures *instrument.Meter, stored *mailbox.Set) *Writer {
	return &Writer{Records: r, trace: trace, tee: mirror, meter: figures, mail: stored, next: newBatch(),
		Ends: map[uint32]Ending{}, replaying: map[uint32]bool{}, begun: map[uint32]wire.Pos{}, unknown: map[push.Handle]int{}}
}

// Reset forgets what a connection was being sent, when it closes or its poll ends.
func (o *Writer) Reset(slot uint32) {
	delete(o.replaying, slot)
	delete(o.begun, slot)
}

// send writes what was gathered in one call; see write.
func (o *Writer) send(slot uint32, c *conn.Conn) (n int, full bool, err error) {
	w := &o.next
	w.cut()
	switch {
	case len(w.iov) == 1:
		return o.write(slot, c, unsafe.Slice(w.iov[0].Base, w.iov[0].Len))
	case o.TLSConns.Has(slot):
		return o.write(slot, c, w.joined())
	}
	o.Totals.Writes++
	n, err = o.Loop.Budget().Writev(int(c.FD), w.iov)
	return short(n, w.total, err)
}

// write gives b to a client. n bytes of it cannot be taken back; full tells that
// the socket takes no more now. TLS may take less than b of a socket that is not
// full.
func (o *Writer) write(slot uint32, c *conn.Conn, b []byte) (n int, full bool, err error) {
	o.Totals.Writes++
	if o.TLSConns.Has(slot) {
		n, err = o.TLSConns.Send(slot, b)
		return n, o.TLSConns.Waiting(slot), err
	}
	n, err = o.Loop.Budget().Send(int(c.FD), b)
	return short(n, len(b), err)
}

func short(n, of int, err error) (int, bool, error) {
	if err == unix.EAGAIN {
		return 0, true, nil
	}
	return n, n < of, err
}

// Flush writes as much of a connection's queue as the socket takes: the rest
// of a frame that is partly in it, then control frames, then messages.
func (o *Writer) Flush(slot uint32, c *conn.Conn) (out uint32, empty bool) {
	if o.mute(slot, c) || o.mail.Mutes(slot, c) {
		return 0, false
	}
	var bytes uint32
	taken, blocked := o.taken, c.Is(conn.FlagBlocked)
	if !c.Is(conn.FlagBlocked|conn.FlagDead) && (c.Queue.Sealed > 0 || o.TLSConns.Waiting(slot)) {
		out, bytes = o.drain(slot, c)
	}
	for i := 0; !c.Is(conn.FlagBlocked|conn.FlagDead) && hasOutput(c); i++ {
		if i == writesPerTurn {
			o.MarkDirty(slot)
			break
		}
		r := writeResult{headOff: int(c.Queue.HeadOff)}
		if r.ctl = o.gather(slot, c); o.next.total == 0 {
			break
		}
		r.frames, r.places = o.next.frames, o.next.places
		r.n, r.full, r.err = o.send(slot, c)
		n, b := o.settle(slot, c, &r)
		out, bytes = out+n, bytes+b
	}
	o.account(slot, c, out, bytes)
	if c.Is(conn.FlagsTee) && (o.taken != taken || c.Is(conn.FlagBlocked) && !blocked) {
		o.tee.Wrote(slot, c, out, o.taken-taken)
	}
	if out > 0 && c.Protocol().Polled {
		c.Set(conn.FlagAnswer) // though a gap behind the message may still wait for the socket
	}
	return out, c.Queue.Count == 0 && c.CtlLen == 0 && !c.Is(conn.FlagBlocked)
}

// hasOutput reports whether a connection has a message, a control frame or a report of dropped messages to write.
func hasOutput(c *conn.Conn) bool {
	return c.Queue.Count > 0 || c.CtlLen > 0 || c.Queue.Sent != c.Queue.Seq
}

func (o *Writer) account(slot uint32, c *conn.Conn, out, bytes uint32) {
	c.Delivered += out
	c.BytesOut += uint64(bytes)
	o.Totals.Delivered += uint64(out)
	if a := o.Apps.At(c.Queue.App); a != nil {
		a.Delivered.Add(uint64(out))
	}
	o.Totals.BytesOut += uint64(bytes)
	o.Queues.Account(&c.Queue, slot, out, bytes, o.NowMS64())
}

// gather collects the next write and returns the number of control bytes in
// it. It stops before a gap in the numbers or a message past its time, which
// the next round tells or drops at the front.
func (o *Writer) gather(slot uint32, c *conn.Conn) (ctl int) {
	w := &o.next
	w.reset()
	w.place = o.mail.Place(slot, c)
	n := o.Queues.First(&c.Queue, slot, o.NowMS)
	last := c.Queue.Sent
	if n != nil && c.Queue.HeadOff > 0 {
		last = n.Seq
		o.gatherFrame(slot, c, n, int(c.Queue.HeadOff))
		n = o.Queues.After(n)
	} else if o.gap(slot, c, n) {
		last = c.Queue.Sent
	}
	if c.CtlLen > 0 {
		b := o.Buffers.Bytes(c.Ctl, int(c.CtlLen))[c.CtlOff:]
		ctl = len(b)
		w.add(b)
	}
	if c.Is(conn.FlagClosed) {
		return ctl
	}
	for ; n != nil && !w.full() && n.Seq == last+1 && !o.Queues.Expired(n, o.NowMS); n = o.Queues.After(n) {
		o.gatherFrame(slot, c, n, 0)
		last = n.Seq
	}
	return ctl
}

func (o *Writer) gatherFrame(slot uint32, c *conn.Conn, n *queue.Node, skip int) {
	o.next.one = wire.Frame{Seq: n.Seq, Pos: n.Pos, Epoch: o.Epoch, Tail: o.Queues.Tail(n)}
	if o.next.place.On {
		o.mail.Advance(&o.next.place, n, &o.next.one)
	}
	if f := &o.next.one; o.mail.Enabled() {
		if skip > 0 {
			if p, ok := o.begun[slot]; ok {
				f.SetPosition(p)
			}
		}
		o.next.places = append(o.next.places, f.Position())
	}
	o.next.frame(o.codec(c), &o.next.one, skip)
}

// deflating is the codec of a connection with permessage-deflate.
type deflating struct {
	wire.Codec
	deflater ws.Deflater
}

func (d *deflating) Head(dst []byte, f *wire.Frame) ([]byte, string) {
	return d.deflater.Head(d.Codec, dst, f)
}

// codec returns the encoder of a connection's data frames. It is valid until the next call.
func (o *Writer) codec(c *conn.Conn) wire.Codec {
	if !c.WS.Deflate() {
		return c.Protocol().Codec
	}
	o.deflating.Codec = c.Protocol().Codec
	return &o.deflating
}

// gap tells the client which numbers it will not see, before the message n
// that follows them, or at the end of the queue when n is nil.
func (o *Writer) gap(slot uint32, c *conn.Conn, n *queue.Node) bool {
	to := c.Queue.Seq
	if n != nil {
		to = n.Seq - 1
	}
	from := c.Queue.Sent + 1
	if int32(to-from) < 0 || c.Is(conn.FlagClosed) {
		return false
	}
	c.Queue.Sent = to
	frame := c.Protocol().Encode(o.Scratch[:0], protocol.Dropped{From: from, To: to, Count: to - from + 1, Reason: c.Queue.Why().String()})
	o.QueueControl(slot, c, frame)
	return true
}

// writeResult is a write to a socket, and how much of it the socket took.
type writeResult struct {
	headOff int        // bytes of the first frame that an earlier write took
	ctl     int        // bytes of control frames
	frames  []int      // as in batch
	places  []wire.Pos // as in batch
	n       int
	full    bool
	err     error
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
	o.controlSent(c, took)
	n -= took
	for ; i < len(w.frames) && n >= w.frames[i]; i++ {
		n -= w.frames[i]
	}
	if o.TLSConns.Waiting(slot) {
		c.Queue.Sealed = uint8(i) // counted by drain
	} else {
		out, bytes = o.wrote(slot, c, i)
	}
	c.Queue.HeadOff = 0
	if i < len(w.frames) {
		c.Queue.HeadOff = uint32(n)
	}
	if c.Queue.HeadOff > 0 && o.mail.Enabled() {
		o.begun[slot] = w.places[i]
	} else if headOff > 0 {
		delete(o.begun, slot)
	}
	return out, bytes
}

// stalled notes that a socket takes no more; EPOLLOUT will tell when it does.
func (o *Writer) stalled(slot uint32, c *conn.Conn) {
	o.Totals.WouldWait++
	c.Set(conn.FlagBlocked)
	if c.Is(conn.FlagTraced) {
		o.trace.Event(slot, c, pushdapi.TraceEvent{Event: "stall", Note: "the socket's send buffer is full"})
	}
}

// drain writes what TLS has sealed before. Its messages count once all of it is
// in the socket.
func (o *Writer) drain(slot uint32, c *conn.Conn) (out, bytes uint32) {
	o.Totals.Writes++
	if err := o.TLSConns.Drain(slot); err != nil {
		o.End(slot, Abort, push.CloseGone, err.Error())
		return 0, 0
	}
	if o.TLSConns.Waiting(slot) {
		o.stalled(slot, c)
		return 0, 0
	}
	return o.wrote(slot, c, int(c.Queue.Sealed))
}

// wrote removes the first n messages, which are now wholly in the socket.
func (o *Writer) wrote(slot uint32, c *conn.Conn, n int) (out, bytes uint32) {
	now := o.Clock.Now()
	for range n {
		bytes += o.Queues.Head(&c.Queue).Len
		o.written(slot, c, now)
	}
	return uint32(n), bytes
}

// written removes the first message, which is now wholly in the socket.
func (o *Writer) written(slot uint32, c *conn.Conn, now int64) {
	n := o.Queues.Head(&c.Queue)
	o.meter.Delivered(slot, o.Messages.Meta(n.Msg), now)
	o.RecordMessage(history.Written, o.Handle(slot), n.Msg, now)
	if c.Is(conn.FlagTraced) {
		o.trace.Written(slot, c, n)
	}
	if o.mail.Enabled() {
		o.mail.Written(slot, c, n.Msg, n.Seq, n.Pos)
	}
	o.Queues.Pop(&c.Queue)
}

// Control writes a control frame at once if nothing is in its way; what the
// socket does not take waits in front of all messages.
func (o *Writer) Control(slot uint32, c *conn.Conn, b []byte) {
	if c.CtlLen == 0 && c.Queue.HeadOff == 0 && !c.Is(conn.FlagBlocked) && !o.mute(slot, c) && !o.mail.Mutes(slot, c) {
		n, full, err := o.write(slot, c, b)
		if err != nil {
			o.End(slot, Abort, push.CloseGone, err.Error())
			return
		}
		o.taken += uint64(n)
		if full {
			o.Totals.WouldWait++
			c.Set(conn.FlagBlocked)
		}
		if c.Is(conn.FlagsTee) {
			o.tee.Wrote(slot, c, 0, uint64(n))
		}
		if b = b[n:]; len(b) == 0 {
			return
		}
	}
	o.QueueControl(slot, c, b)
}

// Event tells an open connection something, ahead of its queued messages.
func (o *Writer) Event(slot uint32, c *conn.Conn, e protocol.Event) {
	if c.Is(conn.FlagClosed) || c.State != conn.StateOpen {
		return
	}
	if frame := c.Protocol().Encode(make([]byte, 0, 192), e); len(frame) > 0 {
		o.Control(slot, c, frame)
	}
}

// QueueControl lets a control frame wait for the next flush.
func (o *Writer) QueueControl(slot uint32, c *conn.Conn, b []byte) {
	need := int(c.CtlLen) + len(b)
	if int64(need) > o.Knobs.ControlMax.Get() {
		o.End(slot, Abort, push.CloseControl, "too many unread control frames")
		return
	}
	if c.Ctl == 0 || o.Buffers.Size(c.Ctl) < need {
		r, ok := o.Buffers.Alloc(max(need, 256))
		if !ok {
			o.End(slot, Abort, push.CloseMemory, "")
			return
		}
		if c.Ctl != 0 {
			copy(o.Buffers.Bytes(r, need), o.Buffers.Bytes(c.Ctl, int(c.CtlLen)))
		}
		o.Free(&c.Ctl)
		c.Ctl = r
	}
	copy(o.Buffers.Bytes(c.Ctl, need)[c.CtlLen:], b)
	c.CtlLen = uint16(need)
	o.MarkDirty(slot)
}

func (o *Writer) controlSent(c *conn.Conn, n int) {
	if n == 0 {
		return
	}
	if c.CtlOff += uint16(n); c.CtlOff == c.CtlLen {
		o.Free(&c.Ctl)
		c.CtlLen, c.CtlOff = 0, 0
	}
}

// Offer puts a message into a connection's queue and takes over the reference.
func (o *Writer) Offer(slot uint32, c *conn.Conn, msg slab.Ref, pos uint32) push.DropReason {
	if id := message.ExceptOf(o.Messages.Tail(msg)); id != nil && o.is(slot, id) {
		o.Queues.Bin().Release(msg)
		return LeftOut
	}
	if !c.Is(conn.FlagResume) {
		pos = 0
	}
	if c.Queue.Dialect {
		var why push.DropReason
		if msg, why = o.translate(slot, c, msg); msg == 0 {
			return why
		}
	}
	drops := o.Cols.Drops[slot]
	if c.Is(conn.FlagTraced) {
		o.trace.Event(slot, c, pushdapi.TraceEvent{Event: "offer", Seq: c.Queue.Seq + 1, Bytes: int(o.Messages.Meta(msg).Len)})
	}
	o.Totals.Offered++
	r := o.Queues.Offer(&c.Queue, slot, msg, pos, o.NowMS)
	if c.Is(conn.FlagTraced) && o.Cols.Drops[slot] != drops {
		o.trace.Dropped(slot, c, o.Cols.Drops[slot]-drops)
	}
	if r == push.DropDisconnect {
		o.End(slot, Graceful, push.CloseSlow, "")
	}
	o.MarkDirty(slot)
	return r
}
