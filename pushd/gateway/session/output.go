package session

import (
	"encoding/json"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
)

const (
	framesPerWrite = 64
	bytesPerWrite  = 256 << 10
	// copyMax is the tail length up to which copying is cheaper than another
	// piece in writev.
	copyMax = 512
	// writesPerTurn bounds how long one backlog holds the loop.
	writesPerTurn = 4
)

// writer gathers the pieces of one write. Owned by the loop.
type writer struct {
	buf    []byte // heads, feet and small tails; never grown while pieces point into it
	iov    []unix.Iovec
	start  int // of the run in buf that is not in iov yet
	total  int
	frames []int      // lengths of the message frames gathered
	places []wire.Pos // of those, where messages are stored
	record []byte     // see joined
	place  place      // of the frame gathered last
	one    wire.Frame // the frame to encode: a local one would escape to the heap
}

func newWriter() writer {
	return writer{
		buf:    make([]byte, 0, framesPerWrite*(wire.HeadMax+8+copyMax)),
		iov:    make([]unix.Iovec, 0, 2*framesPerWrite+2),
		frames: make([]int, 0, framesPerWrite),
	}
}

func (w *writer) reset() {
	w.buf, w.iov, w.frames = w.buf[:0], w.iov[:0], w.frames[:0]
	w.places, w.start, w.total = w.places[:0], 0, 0
}

func (w *writer) full() bool {
	return len(w.frames) == framesPerWrite || w.total >= bytesPerWrite
}

// cut closes the run of copied bytes.
func (w *writer) cut() {
	if run := w.buf[w.start:]; len(run) > 0 {
		w.iov = append(w.iov, unix.Iovec{Base: &run[0], Len: uint64(len(run))})
		w.start = len(w.buf)
	}
}

func (w *writer) add(b []byte) {
	w.total += len(b)
	if len(b) <= copyMax {
		w.buf = append(w.buf, b...)
		return
	}
	w.cut()
	w.iov = append(w.iov, unix.Iovec{Base: unsafe.SliceData(b), Len: uint64(len(b))})
}

// joined copies the pieces together, as far as one record of TLS takes them.
func (w *writer) joined() []byte {
	w.record = w.record[:0]
	for _, v := range w.iov {
		b := unsafe.Slice(v.Base, v.Len)
		w.record = append(w.record, b[:min(len(b), tlsconn.RecordMax-len(w.record))]...)
	}
	return w.record
}

// frame adds one data frame without its first skip bytes.
func (w *writer) frame(codec wire.Codec, f *wire.Frame, skip int) {
	at := len(w.buf)
	head, foot := codec.Head(w.buf, f)
	w.buf = head
	n := len(head) - at
	w.frames = append(w.frames, n+len(f.Tail)+len(foot))
	cutHead := min(skip, n)
	if cutHead > 0 {
		copy(w.buf[at:], w.buf[at+cutHead:])
		w.buf = w.buf[:len(w.buf)-cutHead]
	}
	w.total += n - cutHead
	skip -= cutHead
	cutTail := min(skip, len(f.Tail))
	w.add(f.Tail[cutTail:])
	foot = foot[skip-cutTail:]
	w.buf = append(w.buf, foot...)
	w.total += len(foot)
}

// output is all that goes to clients: messages from their queues, control
// frames, goodbyes.
type output struct {
	*records
	trace     *tracing
	tee       *tee
	meter     *meter
	mail      *mail
	ends      map[uint32]ending // of connections about to close
	replaying map[uint32]bool   // slots whose replay continues as their queue drains
	next      writer
	taken     uint64 // bytes that sockets took
}

// send writes what was gathered in one call; see write.
func (o *output) send(slot uint32, c *Conn) (n int, full bool, err error) {
	w := &o.next
	w.cut()
	switch {
	case len(w.iov) == 1:
		return o.write(slot, c, unsafe.Slice(w.iov[0].Base, w.iov[0].Len))
	case o.tls.Has(slot):
		return o.write(slot, c, w.joined())
	}
	o.totals.Writes++
	n, err = o.Loop.Budget().Writev(int(c.fd), w.iov)
	return short(n, w.total, err)
}

// write gives b to a client. n bytes of it cannot be taken back; full tells that
// the socket takes no more now. TLS may take less than b of a socket that is not
// full.
func (o *output) write(slot uint32, c *Conn, b []byte) (n int, full bool, err error) {
	o.totals.Writes++
	if o.tls.Has(slot) {
		n, err = o.tls.Send(slot, b)
		return n, o.tls.Waiting(slot), err
	}
	n, err = o.Loop.Budget().Write(int(c.fd), b)
	return short(n, len(b), err)
}

func short(n, of int, err error) (int, bool, error) {
	if err == unix.EAGAIN {
		return 0, true, nil
	}
	return n, n < of, err
}

// flush writes as much of a connection's queue as the socket takes: the rest
// of a frame that is partly in it, then control frames, then messages.
func (o *output) flush(slot uint32, c *Conn) (out uint32, empty bool) {
	if o.mute(slot, c) || o.mail.mutes(slot, c) {
		return 0, false
	}
	var bytes uint32
	taken, blocked := o.taken, c.is(flagBlocked)
	if !c.is(flagBlocked|flagDead) && (c.queue.Sealed > 0 || o.tls.Waiting(slot)) {
		out, bytes = o.drain(slot, c)
	}
	for i := 0; !c.is(flagBlocked | flagDead); i++ {
		if i == writesPerTurn {
			o.markDirty(slot)
			break
		}
		headOff := int(c.queue.HeadOff)
		ctl := o.gather(slot, c)
		if o.next.total == 0 {
			break
		}
		n, b := o.sent(slot, c, headOff, ctl)
		out, bytes = out+n, bytes+b
		if c.queue.Count == 0 && c.ctlLen == 0 && c.queue.Sent == c.queue.Seq {
			break
		}
	}
	o.account(slot, c, out, bytes)
	if c.is(flagsTee) && (o.taken != taken || c.is(flagBlocked) && !blocked) {
		o.tee.wrote(slot, c, out, o.taken-taken)
	}
	if out > 0 && c.protocol().Polled {
		c.set(flagAnswer) // though a gap behind the message may still wait for the socket
	}
	return out, c.queue.Count == 0 && c.ctlLen == 0 && !c.is(flagBlocked)
}

func (o *output) account(slot uint32, c *Conn, out, bytes uint32) {
	c.delivered += out
	c.bytesOut += uint64(bytes)
	o.totals.Delivered += uint64(out)
	if a := o.Apps.At(c.queue.App); a != nil {
		a.Delivered.Add(uint64(out))
	}
	o.totals.BytesOut += uint64(bytes)
	o.queues.Account(&c.queue, slot, out, bytes, o.nowMS64())
}

// gather collects the next write and returns the number of control bytes in
// it. It stops before a gap in the numbers or a message past its time, which
// the next round tells or drops at the front.
func (o *output) gather(slot uint32, c *Conn) (ctl int) {
	w := &o.next
	w.reset()
	w.place = o.mail.place(slot, c)
	n := o.queues.First(&c.queue, slot, o.nowMS)
	last := c.queue.Sent
	if n != nil && c.queue.HeadOff > 0 {
		last = n.Seq
		o.gatherFrame(slot, c, n, int(c.queue.HeadOff))
		n = o.queues.After(n)
	} else if o.gap(slot, c, n) {
		last = c.queue.Sent
	}
	if c.ctlLen > 0 {
		b := o.buffers.Bytes(c.ctl, int(c.ctlLen))[c.ctlOff:]
		ctl = len(b)
		w.add(b)
	}
	if c.is(flagClosed) {
		return ctl
	}
	for ; n != nil && !w.full() && n.Seq == last+1 && !o.queues.Expired(n, o.nowMS); n = o.queues.After(n) {
		o.gatherFrame(slot, c, n, 0)
		last = n.Seq
	}
	return ctl
}

func (o *output) gatherFrame(slot uint32, c *Conn, n *queue.Node, skip int) {
	o.next.one = wire.Frame{Seq: n.Seq, Pos: n.Pos, Epoch: o.Epoch, Tail: o.queues.Tail(n)}
	if o.next.place.on {
		o.mail.advance(&o.next.place, n, &o.next.one)
	}
	if f := &o.next.one; o.mail.first != nil {
		if skip > 0 {
			if p, ok := o.mail.begun[slot]; ok {
				f.SetPosition(p)
			}
		}
		o.next.places = append(o.next.places, f.Position())
	}
	o.next.frame(c.protocol().Codec, &o.next.one, skip)
}

// gap tells the client which numbers it will not see, before the message n
// that follows them, or at the end of the queue when n is nil.
func (o *output) gap(slot uint32, c *Conn, n *queue.Node) bool {
	to := c.queue.Seq
	if n != nil {
		to = n.Seq - 1
	}
	from := c.queue.Sent + 1
	if int32(to-from) < 0 || c.is(flagClosed) {
		return false
	}
	c.queue.Sent = to
	frame := c.protocol().Encode(o.scratch[:0], protocol.Dropped{From: from, To: to, Count: to - from + 1, Reason: c.queue.Why().String()})
	o.queueControl(slot, c, frame)
	return true
}

// sent writes what was gathered and takes what went into the socket off the
// queue.
func (o *output) sent(slot uint32, c *Conn, headOff, ctl int) (out, bytes uint32) {
	w := &o.next
	n, full, err := o.send(slot, c)
	if err != nil {
		o.end(slot, abort, push.CloseGone, err.Error())
		return 0, 0
	}
	o.taken += uint64(n)
	if full {
		o.stalled(slot, c)
	}
	i := 0 // frames that are whole
	if headOff > 0 && len(w.frames) > 0 {
		rest := w.frames[0] - headOff
		if n < rest {
			c.queue.HeadOff += uint32(n)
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
	if o.tls.Waiting(slot) {
		c.queue.Sealed = uint8(i) // counted by drain
	} else {
		out, bytes = o.wrote(slot, c, i)
	}
	c.queue.HeadOff = 0
	if i < len(w.frames) {
		c.queue.HeadOff = uint32(n)
	}
	if c.queue.HeadOff > 0 && o.mail.first != nil {
		o.mail.begun[slot] = w.places[i]
	} else if headOff > 0 {
		delete(o.mail.begun, slot)
	}
	return out, bytes
}

// stalled notes that a socket takes no more; EPOLLOUT will tell when it does.
func (o *output) stalled(slot uint32, c *Conn) {
	o.totals.WouldWait++
	c.set(flagBlocked)
	if c.is(flagTraced) {
		o.trace.event(slot, c, pushdapi.TraceEvent{Event: "stall", Note: "the socket takes no more"})
	}
}

// drain writes what TLS has sealed before. Its messages count once all of it is
// in the socket.
func (o *output) drain(slot uint32, c *Conn) (out, bytes uint32) {
	o.totals.Writes++
	if err := o.tls.Drain(slot); err != nil {
		o.end(slot, abort, push.CloseGone, err.Error())
		return 0, 0
	}
	if o.tls.Waiting(slot) {
		o.stalled(slot, c)
		return 0, 0
	}
	return o.wrote(slot, c, int(c.queue.Sealed))
}

// wrote removes the first n messages, which are now wholly in the socket.
func (o *output) wrote(slot uint32, c *Conn, n int) (out, bytes uint32) {
	now := o.Clock.Now()
	for range n {
		bytes += o.queues.Head(&c.queue).Len
		o.written(slot, c, now)
	}
	return uint32(n), bytes
}

// written removes the first message, which is now wholly in the socket.
func (o *output) written(slot uint32, c *Conn, now int64) {
	n := o.queues.Head(&c.queue)
	o.meter.delivered(slot, o.Messages.Meta(n.Msg), now)
	o.recordMessage(history.Written, o.handle(slot), n.Msg, now)
	if c.is(flagTraced) {
		o.trace.written(slot, c, n)
	}
	if o.mail.first != nil {
		o.mail.written(slot, c, n.Msg, n.Seq, n.Pos)
	}
	o.queues.Pop(&c.queue)
}

// control writes a control frame at once if nothing is in its way; what the
// socket does not take waits in front of all messages.
func (o *output) control(slot uint32, c *Conn, b []byte) {
	if c.ctlLen == 0 && c.queue.HeadOff == 0 && !c.is(flagBlocked) && !o.mute(slot, c) && !o.mail.mutes(slot, c) {
		n, full, err := o.write(slot, c, b)
		if err != nil {
			o.end(slot, abort, push.CloseGone, err.Error())
			return
		}
		o.taken += uint64(n)
		if full {
			o.totals.WouldWait++
			c.set(flagBlocked)
		}
		if c.is(flagsTee) {
			o.tee.wrote(slot, c, 0, uint64(n))
		}
		if b = b[n:]; len(b) == 0 {
			return
		}
	}
	o.queueControl(slot, c, b)
}

// event tells an open connection something, ahead of its queued messages.
func (o *output) event(slot uint32, c *Conn, e protocol.Event) {
	if c.is(flagClosed) || c.state != StateOpen {
		return
	}
	o.control(slot, c, c.protocol().Encode(make([]byte, 0, 192), e))
}

// queueControl lets a control frame wait for the next flush.
func (o *output) queueControl(slot uint32, c *Conn, b []byte) {
	need := int(c.ctlLen) + len(b)
	if int64(need) > o.Knobs.ControlMax.Get() {
		o.end(slot, abort, push.CloseControl, "control frames unread")
		return
	}
	if c.ctl == 0 || o.buffers.Size(c.ctl) < need {
		r, ok := o.buffers.Alloc(max(need, 256))
		if !ok {
			o.end(slot, abort, push.CloseMemory, "")
			return
		}
		if c.ctl != 0 {
			copy(o.buffers.Bytes(r, need), o.buffers.Bytes(c.ctl, int(c.ctlLen)))
		}
		o.free(&c.ctl)
		c.ctl = r
	}
	copy(o.buffers.Bytes(c.ctl, need)[c.ctlLen:], b)
	c.ctlLen = uint16(need)
	o.markDirty(slot)
}

func (o *output) controlSent(c *Conn, n int) {
	if n == 0 {
		return
	}
	if c.ctlOff += uint16(n); c.ctlOff == c.ctlLen {
		o.free(&c.ctl)
		c.ctlLen, c.ctlOff = 0, 0
	}
}

// offer puts a message into a connection's queue and takes over the reference.
func (o *output) offer(slot uint32, c *Conn, msg slab.Ref, pos uint32) push.DropReason {
	if !c.is(flagResume) {
		pos = 0
	}
	drops := o.Cols.Drops[slot]
	if c.is(flagTraced) {
		o.trace.event(slot, c, pushdapi.TraceEvent{Event: "offer", Seq: c.queue.Seq + 1, Bytes: int(o.Messages.Meta(msg).Len)})
	}
	o.totals.Offered++
	r := o.queues.Offer(&c.queue, slot, msg, pos, o.nowMS)
	if c.is(flagTraced) && o.Cols.Drops[slot] != drops {
		o.trace.dropped(slot, c, o.Cols.Drops[slot]-drops)
	}
	if r == push.DropDisconnect {
		o.end(slot, graceful, push.CloseSlow, "")
	}
	o.markDirty(slot)
	return r
}

func (o *output) error(slot uint32, c *Conn, ref json.RawMessage, code, message string) {
	o.event(slot, c, protocol.Refused{Ref: ref, Code: code, Message: message})
}
