package output

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// Control writes a control frame at once if nothing is in its way; what the
// socket does not take waits in front of all messages.
func (o *Writer) Control(slot uint32, c *conn.Conn, b []byte) {
	if !o.HasControl(slot) && c.Queue.HeadOff == 0 && !c.Is(conn.FlagBlocked) && !o.IsPaused(slot, c) {
		n, full, err := o.write(slot, c, b)
		if err != nil {
			o.End(slot, Abort, push.CloseGone, err.Error())
			return
		}
		o.taken += uint64(n)
		if full {
			o.conns.Totals.WouldWait++
			c.Set(conn.FlagBlocked)
		}
		if c.Is(conn.FlagsTee) {
			o.tee.Wrote(slot, c, 0, uint64(n))
		}
		b = b[n:]
		if len(b) == 0 {
			return
		}
	}
	o.QueueControl(slot, b)
}

// Event tells an open connection something, ahead of its queued messages.
func (o *Writer) Event(slot uint32, c *conn.Conn, e protocol.Event) {
	if c.Is(conn.FlagClosed) || c.State() != conn.StateOpen {
		return
	}
	if frame := c.Protocol().Encode(make([]byte, 0, 192), e); len(frame) > 0 {
		o.Control(slot, c, frame)
	}
}

// EventSoon is like Event, but lets the frame share the next write. It reports whether further frames may join it.
func (o *Writer) EventSoon(slot uint32, c *conn.Conn, e protocol.Event) (more bool) {
	const sharedBytesMax = 768 // below the least queue.control_bytes_max
	if c.Is(conn.FlagClosed) || c.State() != conn.StateOpen {
		return false
	}
	frame := c.Protocol().Encode(o.conns.Scratch(), e)
	switch size := int(o.states[slot].controlLen) + len(frame); {
	case size > sharedBytesMax:
		o.Control(slot, c, frame)
		return false
	case len(frame) > 0:
		o.QueueControl(slot, frame)
	}
	return true
}

// pollEndDelay lets the messages that follow a gap share its response. It also keeps a client that gets a gap with
// every request from polling in a tight loop.
const pollEndDelay = 250 * time.Millisecond

// EndPollSoon ends a poll that has had a gap, because a proxy may hold the gap back until the response ends.
func (o *Writer) EndPollSoon(slot uint32, c *conn.Conn) {
	if c.Protocol().Polled {
		o.conns.Due(slot, conn.DuePoll, pollEndDelay)
	}
}

// QueueControl lets a control frame wait for the next flush.
func (o *Writer) QueueControl(slot uint32, b []byte) {
	s := &o.states[slot]
	need := int(s.controlLen) + len(b)
	if !o.controlFits(slot, need) {
		o.End(slot, Abort, push.CloseControl, "too many unread control frames")
		return
	}
	if s.control == 0 || o.conns.Buffers.Size(s.control) < need {
		r, ok := o.conns.Buffers.Alloc(max(need, 256))
		if !ok {
			o.End(slot, Abort, push.CloseMemory, "")
			return
		}
		if s.control != 0 {
			copy(o.conns.Buffers.Bytes(r, need), o.conns.Buffers.Bytes(s.control, int(s.controlLen)))
		}
		o.conns.Free(&s.control)
		s.control = r
	}
	copy(o.conns.Buffers.Bytes(s.control, need)[s.controlLen:], b)
	s.controlLen = uint32(need)
	o.conns.MarkDirty(slot)
}

// ControlLen returns the bytes of the control frames that wait for a connection's socket.
func (o *Writer) ControlLen(slot uint32) int { return int(o.states[slot].controlLen) }

// ReplaceControl replaces the control frame between two results of ControlLen. Nothing may have been written since. It
// reports whether no other frame follows.
func (o *Writer) ReplaceControl(slot uint32, from, to int, frame []byte) (last bool) {
	unsent := o.unsentControl(slot)
	all := slices.Concat(unsent[:from], frame, unsent[to:])
	o.states[slot].controlLen = 0
	o.QueueControl(slot, all)
	return to == len(unsent)
}

// confirmationBytes is enough for the confirmation of a subscription in any protocol.
const confirmationBytes = 320

// controlFits applies queue.control_bytes_max. Each group adds to the limit, because in a fleet the confirmations of
// a burst of subscriptions wait together for the owners.
func (o *Writer) controlFits(slot uint32, size int) bool {
	over := int64(size) - o.node.Knobs.ControlMax.Get()
	if over <= 0 {
		return true
	}
	for range o.groups.Origins(o.conns.Conn(slot).Groups) {
		over -= confirmationBytes
	}
	return over <= 0
}

func (o *Writer) controlSent(s *state, n int) {
	if n == 0 {
		return
	}
	waiting := o.conns.Buffers.Bytes(s.control, int(s.controlLen))
	s.controlLen = uint32(copy(waiting, waiting[n:]))
	if s.controlLen == 0 {
		o.conns.Free(&s.control)
	}
}

// HasControl reports whether control frames wait for a connection's socket.
func (o *Writer) HasControl(slot uint32) bool { return o.states[slot].controlLen > 0 }

// unsentControl returns the control bytes that wait. HasControl must be true.
func (o *Writer) unsentControl(slot uint32) []byte {
	s := &o.states[slot]
	return o.conns.Buffers.Bytes(s.control, int(s.controlLen))
}
