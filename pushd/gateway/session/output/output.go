// Package output writes queued messages and control frames to the sockets of a loop, and ends connections.
//
// Each frame consists of a head and a tail. The tail is the same for all recipients, and is encoded only once. The
// head contains the connection's sequence number, and is sent with the tail in one writev call. The loop defers
// writes until the end of its iteration, or until 512 deliveries have accumulated, so each socket gets all its new
// messages in one system call.
//
// If at least eight plaintext connections have small writes in one iteration, the loop submits up to 64 of them in
// one io_uring call (together.go). These writes never block, so they need no kernel worker threads. Without io_uring,
// the loop uses ordinary writes.
//
// Once a TLS record has been encrypted, it must be sent. The messages in that record therefore stay in the queue
// until the record has been written to the socket, and no drop policy can remove them.
package output

import (
	"encoding/binary"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// Writer writes the messages, control frames and close frames of a loop's connections.
type Writer struct {
	conns          *conn.Records
	node           *conn.Core
	dialect        protocol.Dialect // see conn.Access
	checkDelivered *atomic.Uint64   // see conn.Meters
	loop           *reactor.Loop
	queues         *queue.Set
	groups         *router.Members
	trace          *instrument.Tracing
	tee            *instrument.Tee
	meter          *instrument.Meter
	history        *instrument.History
	positions      Positions // nil on a node that cannot have a store

	states    []state             // by slot
	sums      []sums              // by slot
	proofs    []proof             // by slot
	endings   map[uint32]Ending   // of connections that are about to close
	begun     map[uint32]wire.Pos // by slot, of a partly written frame: a bind or login must not change the rest
	paused    map[push.Handle]int // see Pause
	held      conn.FIFO[waiting]  // see postpone; oldest first
	twins     twins
	next      batch
	together  together
	deflating deflating
	taken     uint64             // bytes that sockets have taken
	written   service.Deliveries // to the connection that is being written to, until account
}

// state is the output state of one connection. It has 20 bytes.
//
//handover:state
type state struct {
	control    slab.Ref `handover:"via Control"` // control frames that wait for the socket
	controlLen uint32   `handover:"via Control"`
	delivered  uint32   `handover:"17"`
	bytes      [8]byte  `handover:"via BytesOut"` // a uint64, which as such would need padding
}

func (s *state) bytesOut() uint64 { return binary.NativeEndian.Uint64(s.bytes[:]) }

func (s *state) setBytesOut(n uint64) { binary.NativeEndian.PutUint64(s.bytes[:], n) }

// Positions adds the store's part to the positions in frames.
type Positions interface {
	// BeginFrames starts at the front of a connection's queue. It returns false if the frames need no Stamp.
	BeginFrames(slot uint32, c *conn.Conn) bool
	// Stamp sets the position in the frame of the next queued message.
	Stamp(n *queue.Node, f *wire.Frame)
	// Written reports that the first queued message is completely in the socket.
	Written(slot uint32, c *conn.Conn, n *queue.Node)
}

// New returns the output of a loop.
func New(r *conn.Records, dialect protocol.Dialect, checkDelivered *atomic.Uint64, groups *router.Members, instruments instrument.Set) *Writer {
	return &Writer{
		conns: r, node: r.Node(), loop: r.Loop, queues: r.Queues, groups: groups,
		dialect: dialect, checkDelivered: checkDelivered,
		trace: instruments.Trace, tee: instruments.Tee, meter: instruments.Meter, history: instruments.History,
		states: conn.NewColumn[state](r),
		sums:   conn.NewColumn[sums](r), proofs: conn.NewColumn[proof](r),
		endings: map[uint32]Ending{},
		begun:   map[uint32]wire.Pos{},
		paused:  map[push.Handle]int{},
		next:    newBatch(),
	}
}

// SetPositions must be called before the loop runs.
func (o *Writer) SetPositions(p Positions) { o.positions = p }

// Release frees the output state of a connection.
func (o *Writer) Release(slot uint32) {
	o.conns.Free(&o.states[slot].control)
	delete(o.begun, slot)
}

// Sent returns the number and the total size of the messages that a connection has been sent.
func (o *Writer) Sent(slot uint32) (messages, bytes uint64) {
	s := &o.states[slot]
	return uint64(s.delivered), s.bytesOut()
}

// WriteDirty calls write for each connection whose output is due. write must call Flush. The result asks for
// another loop iteration.
func (o *Writer) WriteDirty(write func(uint32, *conn.Conn)) (more bool) {
	delay := o.node.Knobs.CoalesceDelay.Get()
	more = o.releaseHeld(delay, write)
	o.conns.DrainDirty(func(slots []uint32) {
		for i, slot := range slots {
			if i%togetherMax == 0 && delay == 0 {
				o.writeTogether(slots[i:min(len(slots), i+togetherMax)])
			}
			c := o.conns.Conn(slot)
			c.Clean()
			if c.State() != conn.StateFree && (delay == 0 || !o.postpone(slot, c, delay)) {
				write(slot, c)
			}
		}
	})
	return more
}

// send writes what was gathered in one call; see write.
func (o *Writer) send(slot uint32, c *conn.Conn) (n int, full bool, err error) {
	w := &o.next
	w.cut()
	switch {
	case len(w.iov) == 1:
		return o.write(slot, c, unsafe.Slice(w.iov[0].Base, w.iov[0].Len))
	case o.conns.TLSConns.Has(slot):
		return o.write(slot, c, w.joined())
	}
	o.countWrite(c)
	n, err = o.loop.Budget().Writev(c.FD(), w.iov)
	return short(n, w.total, err)
}

func (o *Writer) countWrite(c *conn.Conn) {
	if !c.Is(conn.FlagListenerCheck) {
		o.conns.Totals.Writes++
	}
}

// write gives b to a client. n bytes of it cannot be taken back; full tells that
// the socket takes no more now. TLS may take less than b of a socket that is not
// full.
func (o *Writer) write(slot uint32, c *conn.Conn, b []byte) (n int, full bool, err error) {
	o.countWrite(c)
	if o.conns.TLSConns.Has(slot) {
		n, err = o.conns.TLSConns.Send(slot, b)
		return n, o.conns.TLSConns.Waiting(slot), err
	}
	n, err = o.loop.Budget().Send(c.FD(), b)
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
func (o *Writer) Flush(slot uint32, c *conn.Conn) (empty bool) {
	if o.IsPaused(slot, c) {
		return false
	}
	var out, bytes uint32
	taken, blocked := o.taken, c.Is(conn.FlagBlocked)
	if !c.Is(conn.FlagBlocked|conn.FlagDead) && (c.Queue.Sealed > 0 || o.conns.TLSConns.Waiting(slot)) {
		out, bytes = o.drain(slot, c)
	}
	for i := 0; !c.Is(conn.FlagBlocked|conn.FlagDead) && o.HasOutput(slot, c); i++ {
		if i == writesPerTurn {
			o.conns.MarkDirty(slot)
			break
		}
		r := writeResult{headOff: int(c.Queue.HeadOff)}
		r.ctl = o.gather(slot, c)
		if o.next.total == 0 {
			break
		}
		r.frames, r.positions = o.next.frames, o.next.positions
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
	return c.Queue.Count == 0 && !o.HasControl(slot) && !c.Is(conn.FlagBlocked)
}

// HasOutput reports whether a connection has a message, a control frame or a report of dropped messages to write.
func (o *Writer) HasOutput(slot uint32, c *conn.Conn) bool {
	return c.Queue.Count > 0 || o.HasControl(slot) || c.Queue.Sent != c.Queue.Seq
}

func (o *Writer) account(slot uint32, c *conn.Conn, out, bytes uint32) {
	s := &o.states[slot]
	s.delivered += out
	s.setBytesOut(s.bytesOut() + uint64(bytes))
	o.conns.Totals.Delivered += uint64(out)
	if c.Is(conn.FlagCheckUser) {
		o.checkDelivered.Add(uint64(out))
	}
	if a := o.node.Apps.At(c.Queue.App); a != nil {
		a.Delivered.Add(uint64(out))
	}
	o.conns.Totals.BytesOut += uint64(bytes)
	o.conns.Account(slot, c, o.written, bytes)
	o.written = service.Deliveries{}
}

// gather collects the next write and returns the number of control bytes in
// it. It stops before a gap in the numbers or a message past its time, which
// the next round tells or drops at the front.
func (o *Writer) gather(slot uint32, c *conn.Conn) (ctl int) {
	w := &o.next
	w.reset()
	w.stamped = o.beginFrames(slot, c)
	n := o.queues.First(&c.Queue, slot, o.conns.NowMS)
	last := c.Queue.Sent
	if n != nil && c.Queue.HeadOff > 0 {
		last = n.Seq
		o.gatherFrame(slot, c, n, int(c.Queue.HeadOff))
		n = o.queues.After(n)
	} else if o.reportDrops(slot, c, n) {
		last = c.Queue.Sent
	}
	if o.HasControl(slot) {
		b := o.unsentControl(slot)
		ctl = len(b)
		w.add(b)
	}
	if c.Is(conn.FlagClosed) {
		return ctl
	}
	for ; n != nil && !w.full() && n.Seq == last+1 && !o.queues.Expired(n, o.conns.NowMS); n = o.queues.After(n) {
		o.gatherFrame(slot, c, n, 0)
		last = n.Seq
	}
	return ctl
}

func (o *Writer) beginFrames(slot uint32, c *conn.Conn) bool {
	return c.Is(conn.FlagResume|conn.FlagGuest) && o.positions != nil && o.positions.BeginFrames(slot, c)
}

func (o *Writer) gatherFrame(slot uint32, c *conn.Conn, n *queue.Node, skip int) {
	o.next.one = wire.Frame{Seq: n.Seq, Pos: n.Pos, Sum: n.Sum, Epoch: o.node.Epoch, Tail: o.queues.Tail(n), Proof: o.proofOf(slot, c)}
	if o.next.stamped {
		o.positions.Stamp(n, &o.next.one)
	}
	if f := &o.next.one; o.positions != nil {
		if skip > 0 {
			if p, ok := o.begun[slot]; ok {
				f.SetPosition(p)
			}
		}
		o.next.positions = append(o.next.positions, f.Position())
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
	if !c.Is(conn.FlagDeflate) {
		return c.Protocol().Codec
	}
	o.deflating.Codec = c.Protocol().Codec
	return &o.deflating
}

// reportDrops tells the client which numbers it will not see, before the message n
// that follows them, or at the end of the queue when n is nil.
func (o *Writer) reportDrops(slot uint32, c *conn.Conn, n *queue.Node) bool {
	to := c.Queue.Seq
	if n != nil {
		to = n.Seq - 1
	}
	from := c.Queue.Sent + 1
	if int32(to-from) < 0 || c.Is(conn.FlagClosed) {
		return false
	}
	c.Queue.Sent = to
	c.Set(conn.FlagMissed)
	frame := c.Protocol().Encode(o.conns.Scratch(), protocol.Dropped{From: from, To: to, Count: to - from + 1, Reason: c.Queue.Why().String()})
	o.QueueControl(slot, frame)
	o.EndPollSoon(slot, c)
	return true
}

// Offer puts a message into a connection's queue and takes over the reference.
func (o *Writer) Offer(slot uint32, c *conn.Conn, msg slab.Ref, pos uint32) push.DropReason {
	if MayHaveSum(c) && (pos != 0 || o.node.Messages.Meta(msg).Stored) {
		return o.OfferWithSum(slot, c, msg, pos)
	}
	return o.offer(slot, c, msg, pos)
}

func (o *Writer) offer(slot uint32, c *conn.Conn, msg slab.Ref, pos uint32) push.DropReason {
	if id := message.ExceptOf(o.node.Messages.Tail(msg)); id != nil && o.is(slot, id) {
		o.queues.Bin().Release(msg)
		return LeftOut
	}
	if !c.Is(conn.FlagResume) {
		pos = 0
	}
	if c.Queue.Dialect {
		var why push.DropReason
		msg, why = o.translate(slot, c, msg)
		if msg == 0 {
			return why
		}
	}
	drops := o.conns.Cols.Drops[slot]
	if c.Is(conn.FlagTraced) {
		o.trace.Event(slot, c, pushdapi.TraceEvent{Event: "offer", Seq: c.Queue.Seq + 1, Bytes: int(o.node.Messages.Meta(msg).Len)})
	}
	o.conns.Totals.Offered++
	r := o.queues.Offer(&c.Queue, slot, msg, pos, o.conns.NowMS)
	if c.Is(conn.FlagTraced) && o.conns.Cols.Drops[slot] != drops {
		o.trace.Dropped(slot, c, o.conns.Cols.Drops[slot]-drops)
	}
	if r == push.DropDisconnect {
		o.End(slot, Graceful, push.CloseSlow, "")
	}
	o.conns.MarkDirty(slot)
	return r
}
