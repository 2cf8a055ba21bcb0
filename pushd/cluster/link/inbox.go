package link

import (
	"slices"
	"time"
)

// inbox accepts the incoming frames of a link in order, and decides when to acknowledge them.
type inbox struct {
	wakeWriter func(at time.Time)

	stream     uint32 // of the peer
	generation uint32 // for Config.Take
	accepted   uint64 // the newest frame in order
	handled    uint64 // the newest frame that Config.Take has returned from
	queue      []incoming
	bytes      int64
	records    uint64 // handled so far

	ackAt       time.Time // zero if no acknowledgement is due
	unacked     int       // bytes handled since the last acknowledgement
	resend      bool      // the next head requests the missing frames
	requestedAt time.Time
}

type incoming struct {
	seq                uint64
	stream, generation uint32
	records            Records
}

// restart prepares for another process of the peer. Only a successor continues without a loss.
func (in *inbox) restart(successor bool) {
	in.stream, in.accepted, in.handled = 0, 0, 0
	if !successor {
		in.generation++
	}
}

// accept queues a frame if it is the next one and there is space.
func (in *inbox) accept(h *head, records []byte, now time.Time) (queued bool) {
	if h.stream > in.stream {
		in.restart(in.stream == 0)
		in.stream = h.stream
	}
	switch {
	case h.stream < in.stream:
	case h.seq == in.accepted+1 && (in.bytes < inMax || len(in.queue) == 0):
		in.accepted = h.seq
		in.queue = append(in.queue, incoming{h.seq, h.stream, in.generation, records})
		in.bytes += int64(headSize + len(records))
		in.ackSoon(now) // the peer needs a response even if Take blocks
		return true
	case h.seq <= in.accepted:
		in.ackSoon(now)
	case now.Sub(in.requestedAt) >= requestEvery:
		in.requestedAt = now
		in.reject(h, now)
	}
	return false
}

// reject responds to a frame that cannot be accepted, and requests its records again.
func (in *inbox) reject(h *head, now time.Time) {
	in.resend = in.resend || h.seq > 0
	in.ackNow(now)
}

func (in *inbox) pop() (f incoming, ok bool) {
	if len(in.queue) == 0 {
		return f, false
	}
	f = in.queue[0]
	in.queue = slices.Delete(in.queue, 0, 1)
	return f, true
}

// finish frees the space of a frame from pop.
func (in *inbox) finish(f incoming, now time.Time) {
	if f.stream == in.stream {
		in.handled = f.seq
	}
	in.bytes -= int64(headSize + len(f.records))
	in.unacked += len(f.records)
	for _, ok := f.records.Next(); ok; _, ok = f.records.Next() {
		in.records++
	}
	if in.unacked >= ackBytes {
		in.ackNow(now)
	} else {
		in.ackSoon(now)
	}
}

func (in *inbox) ackNow(now time.Time) {
	in.ackAt = now
	in.wakeWriter(now)
}

func (in *inbox) ackSoon(now time.Time) {
	if in.ackAt.IsZero() {
		in.ackNow(now.Add(ackWithin))
	}
}

// ackIn returns the time until an acknowledgement is due.
func (in *inbox) ackIn(now time.Time) time.Duration {
	if in.ackAt.IsZero() {
		return never
	}
	return in.ackAt.Sub(now)
}

// ackWith makes a head the acknowledgement that was due.
func (in *inbox) ackWith(h *head) {
	if in.resend {
		h.flags |= flagResend
	}
	in.ackAt, in.unacked, in.resend = time.Time{}, 0, false
}

func (in *inbox) describe(h *head) {
	h.ackStream, h.ack, h.window = in.stream, in.handled, uint32(max(0, inMax-in.bytes))
}

func (in *inbox) empty() bool   { return in.bytes == 0 }
func (in *inbox) total() uint64 { return in.records }
