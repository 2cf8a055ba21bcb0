package output

import (
	"errors"
	"hash/crc32"

	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// HandOver describes the output state of a connection for the successor of an upgrade.
func (o *Writer) HandOver(slot uint32, c *conn.Conn, d *handover.Conn) {
	o.states[slot].saveFields(d)
	o.sums[slot].saveFields(d)
	d.Proof = string(o.proofOf(slot, c))
	d.BytesOut = o.states[slot].bytesOut()
	if o.HasControl(slot) {
		d.Control = o.unsentControl(slot)
	}
	if n := o.partly(c); n != nil {
		d.HeadLen = o.frameLen(slot, c, n)
	}
}

// TakeOver restores the state that HandOver has described.
func (o *Writer) TakeOver(d *handover.Conn) error {
	control, ok := o.conns.Copied(d.Control)
	if !ok {
		return errors.New("not enough memory to restore unsent control frames")
	}
	s := &o.states[d.Slot]
	*s = state{control: control, controlLen: uint32(len(d.Control))}
	s.restoreFields(d)
	s.setBytesOut(d.BytesOut)
	var taken sums
	taken.restoreFields(d)
	o.setSums(d.Slot, taken)
	if o.conns.Conn(d.Slot).Is(conn.FlagResume) {
		o.SetProof(d.Slot, wire.Proof(d.Proof))
	}
	return nil
}

// frameLen is the length of a partly written frame as this build writes it. With compression
// it includes a checksum, because another build may produce other bytes of the same length.
func (o *Writer) frameLen(slot uint32, c *conn.Conn, of *queue.Node) uint32 {
	f := o.frameOf(slot, c, of)
	head, foot := o.codec(c).Head(nil, &f)
	n := uint32(len(head) + len(f.Tail) + len(foot))
	if c.Is(conn.FlagDeflate) {
		n ^= crc32.ChecksumIEEE(f.Tail)
	}
	return n
}

func (o *Writer) frameOf(slot uint32, c *conn.Conn, of *queue.Node) wire.Frame {
	f := wire.Frame{Seq: of.Seq, Pos: of.Pos, Sum: of.Sum, Epoch: o.node.Epoch, Tail: o.queues.Tail(of), Proof: o.proofOf(slot, c)}
	if o.beginFrames(slot, c) {
		for n := o.queues.Head(&c.Queue); n != of; n = o.queues.After(n) {
			o.positions.Stamp(n, &wire.Frame{})
		}
		o.positions.Stamp(of, &f)
	}
	if p, ok := o.begun[slot]; ok {
		f.SetPosition(p)
	}
	return f
}

// SameFrame tells that a frame which is partly written goes on as it began.
func (o *Writer) SameFrame(d *handover.Conn) bool {
	c := o.conns.Conn(d.Slot)
	n := o.partly(c)
	if n != nil && o.positions != nil && d.HeadLen != o.frameLen(d.Slot, c, n) { // a frame that began without its owner
		f := o.frameOf(d.Slot, c, n)
		f.Owner = 0
		o.begun[d.Slot] = f.Position()
	}
	return d.QueueHeadOff == 0 || n != nil && d.HeadLen == o.frameLen(d.Slot, c, n)
}

// partly is the message whose frame is partly written, behind those that TLS has
// sealed; nil if there is none.
func (o *Writer) partly(c *conn.Conn) *queue.Node {
	if c.Queue.HeadOff == 0 {
		return nil
	}
	n := o.queues.Head(&c.Queue)
	for range c.Queue.Sealed {
		if n != nil {
			n = o.queues.After(n)
		}
	}
	return n
}
