package output

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// sums is the part of a connection's position that covers its groups; see wire.SumOf. Both are 0 if it has none.
//
//handover:state
type sums struct {
	queued uint64 `handover:"92"` // after the last queued message
	told   uint64 `handover:"93"` // in the last frame that the client was sent
}

// MayHaveSum is false for the connections whose sums need not be read.
func MayHaveSum(c *conn.Conn) bool { return c.Is(conn.FlagResume) && !c.Is(conn.FlagAllPositions) }

// setSums leaves the memory untouched for connections without a sum.
func (o *Writer) setSums(slot uint32, s sums) {
	if o.sums[slot] != s {
		o.sums[slot] = s
	}
}

// StartSum sets the sum that a client has.
func (o *Writer) StartSum(slot uint32, sum uint64) { o.setSums(slot, sums{sum, sum}) }

// SetSum sets the sum for the messages that are queued from now on.
func (o *Writer) SetSum(slot uint32, sum uint64) { o.sums[slot].queued = sum }

// OwesSum reports whether the client has not been sent the argument of SetSum.
func (o *Writer) OwesSum(slot uint32) bool { return o.sums[slot].queued != o.sums[slot].told }

// SumNow returns the sum for a control frame, which overtakes the queued messages.
func (o *Writer) SumNow(slot uint32, c *conn.Conn) uint64 {
	s := o.sums[slot]
	if c.Queue.Count > 0 || c.Queue.Sent != c.Queue.Seq {
		return s.told
	}
	return s.queued
}

// TellSum notes that the client is about to be sent the argument of SetSum.
func (o *Writer) TellSum(slot uint32) { o.StartSum(slot, o.sums[slot].queued) }

// OfferWithSum is Offer for a frame with a position, even if pos is 0.
func (o *Writer) OfferWithSum(slot uint32, c *conn.Conn, msg slab.Ref, pos uint32) push.DropReason {
	r := o.offer(slot, c, msg, pos)
	if r == push.DropNone {
		o.queues.SetSum(&c.Queue, o.sums[slot].queued)
	}
	return r
}
