package output

import (
	"hash/crc32"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// PartialLen returns the length of a connection's partly written frame, or 0 if it has none.
func (o *Writer) PartialLen(slot uint32, c *conn.Conn) uint32 {
	if n := o.partly(c); n != nil {
		return o.frameLen(slot, c, n)
	}
	return 0
}

// ScheduleReplays gives each unfinished replay a deadline, which the successor of an upgrade inherits.
func (o *Writer) ScheduleReplays() {
	for slot := range o.replaying {
		o.Due(slot, conn.DueReplay, time.Millisecond)
	}
}

// InheritReplay continues a replay that the predecessor has begun.
func (o *Writer) InheritReplay(slot uint32) { o.replaying[slot] = true }

// frameLen is the length of a partly written frame as this build writes it. With compression
// it includes a checksum, because another build may produce other bytes of the same length.
func (o *Writer) frameLen(slot uint32, c *conn.Conn, of *queue.Node) uint32 {
	f := o.frameOf(slot, c, of)
	head, foot := o.codec(c).Head(nil, &f)
	n := uint32(len(head) + len(f.Tail) + len(foot))
	if c.WS.Deflate() {
		n ^= crc32.ChecksumIEEE(f.Tail)
	}
	return n
}

func (o *Writer) frameOf(slot uint32, c *conn.Conn, of *queue.Node) wire.Frame {
	f := wire.Frame{Seq: of.Seq, Pos: of.Pos, Epoch: o.Epoch, Tail: o.Queues.Tail(of)}
	if p := o.mail.Place(slot, c); p.On {
		for n := o.Queues.Head(&c.Queue); n != of; n = o.Queues.After(n) {
			o.mail.Advance(&p, n, &wire.Frame{})
		}
		o.mail.Advance(&p, of, &f)
	}
	if p, ok := o.begun[slot]; ok {
		f.SetPosition(p)
	}
	return f
}

// SameFrame tells that a frame which is partly written goes on as it began.
func (o *Writer) SameFrame(d *handover.Conn) bool {
	c := &o.Conns[d.Slot]
	n := o.partly(c)
	if n != nil && o.mail.Enabled() && d.HeadLen != o.frameLen(d.Slot, c, n) { // older builds write no owner
		f := o.frameOf(d.Slot, c, n)
		f.Owner = 0
		o.begun[d.Slot] = f.Position()
	}
	return d.HeadOff == 0 || n != nil && d.HeadLen == o.frameLen(d.Slot, c, n)
}

// partly is the message whose frame is partly written, behind those that TLS has
// sealed; nil if there is none.
func (o *Writer) partly(c *conn.Conn) *queue.Node {
	if c.Queue.HeadOff == 0 {
		return nil
	}
	n := o.Queues.Head(&c.Queue)
	for range c.Queue.Sealed {
		if n != nil {
			n = o.Queues.After(n)
		}
	}
	return n
}
