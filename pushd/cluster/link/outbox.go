package link

import (
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/codec"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
)

// outbox numbers the outgoing frames of a link, and keeps them until they are acknowledged.
type outbox struct {
	stream   uint32
	seq      uint64
	open     frame   // collects records
	frames   []frame // complete; the first sent of them are in flight
	sent     int
	inFlight int64 // bytes
	bytes    int64 // of open and frames

	peerBusy   bool      // the peer has frames that it has not handled yet
	retries    int       // timeouts since the last acknowledgement
	progressAt time.Time // the last acknowledgement, or the first frame in flight
	periodAt   time.Time // when the current batchPeriod began
	inPeriod   int       // urgent records in the frames that were completed since

	writing *byte     // the first byte of the frame in Config.Send, whose buffer must not be reused
	buffers sync.Pool // of acknowledged frames; records are added under the routing lock, where allocating is costly
	stats   Stats
	clock   clock
}

type frame struct {
	b       []byte
	pooled  *[]byte // from buffers
	seq     uint64
	records uint32
	at      time.Time // of the first record
	urgent  int       // the number of urgent records
}

// A link that has sent batchFrom urgent records within batchPeriod collects further ones for the rest of that time. Slower
// traffic never waits, because Go's timers make a short wait last a whole millisecond.
const (
	batchPeriod = time.Millisecond
	batchFrom   = 3
)

func (o *outbox) size() int64 { return o.bytes }

// add queues a record, and reports whether a frame may now be due earlier.
func (o *outbox) add(record []byte, urgent bool, now time.Time) (wake bool) {
	if len(o.open.b) > headSize && len(o.open.b)+len(record) > frameSize {
		o.seal()
	}
	before := len(o.open.b)
	if before == 0 {
		pooled, ok := o.buffers.Get().(*[]byte)
		if !ok {
			pooled = new(make([]byte, 1<<10))
		}
		o.open = frame{b: (*pooled)[:headSize], pooled: pooled, at: now}
	}
	wake = before == 0 || urgent && o.open.urgent == 0
	o.open.b = codec.AppendBytes(o.open.b, record)
	o.open.records++
	if urgent {
		o.open.urgent++
	}
	o.bytes += int64(len(o.open.b) - before)
	o.count(now, 1, 0, 0)
	return wake
}

func (o *outbox) count(now time.Time, added, removed, bytes uint32) {
	before := o.stats.Records
	o.stats.Records += added - removed
	o.stats.Windows.Add(o.clock.at(now), added, removed, bytes, before, o.stats.Records)
}

func (o *outbox) seal() {
	o.seq++
	o.stats.Frames++
	o.inPeriod += o.open.urgent
	o.open.seq = o.seq
	o.frames = append(o.frames, o.open)
	o.open = frame{}
}

// resendAfter is the current timeout for an acknowledgement.
func (o *outbox) resendAfter() time.Duration {
	return backoff.Delay(o.retries, resendMin, resendMin<<backoffs)
}

// next returns the frame to send now, or the time until one may be due. Records that are not urgent
// leave with the acknowledgement that is due in ackIn.
func (o *outbox) next(now time.Time, timeout, ackIn time.Duration) (f *frame, wait time.Duration) {
	wait = never
	switch left := timeout - now.Sub(o.progressAt); {
	case o.sent == 0:
	case left > 0:
		wait = left
	case !o.peerBusy:
		o.retries++
		o.repeatLast(now)
	}
	if o.sent == len(o.frames) && o.open.b != nil && o.fits(&o.open) {
		if delay := o.batchDelay(now, ackIn); delay > 0 {
			return nil, min(wait, delay)
		}
		if o.open.urgent > 0 && now.Sub(o.periodAt) >= batchPeriod {
			o.periodAt, o.inPeriod = now, 0
		}
		o.seal()
	}
	if o.sent == len(o.frames) || !o.fits(&o.frames[o.sent]) {
		return nil, wait
	}
	if o.sent == 0 {
		o.progressAt = now
	}
	f = &o.frames[o.sent]
	o.sent++
	o.inFlight += int64(len(f.b))
	return f, 0
}

func (o *outbox) fits(f *frame) bool { return o.inFlight == 0 || o.inFlight+int64(len(f.b)) <= inMax }

// batchDelay is how long the open frame waits for further records.
func (o *outbox) batchDelay(now time.Time, ackIn time.Duration) time.Duration {
	switch {
	case o.open.urgent == 0:
		return min(ackIn, ackWithin-now.Sub(o.open.at))
	case o.inFlight > 0 && o.inPeriod >= batchFrom && len(o.open.b) < frameSize/2:
		return batchPeriod - now.Sub(o.periodAt)
	}
	return 0
}

// lend names the frame that Config.Send is using, or nil.
func (o *outbox) lend(b []byte) {
	o.writing = nil
	if b != nil {
		o.writing = &b[0]
	}
}

// acknowledge drops the frames that the peer has handled, and reports whether a frame may now be due.
func (o *outbox) acknowledge(h *head, now time.Time) (wake bool) {
	if h.ackStream != o.stream {
		return false
	}
	n := 0
	for ; n < len(o.frames) && o.frames[n].seq <= h.ack; n++ {
		f := &o.frames[n]
		o.bytes -= int64(len(f.b))
		if n < o.sent {
			o.inFlight -= int64(len(f.b))
		}
		o.stats.Out += uint64(f.records)
		o.count(now, 0, f.records, uint32(len(f.b)))
		if cap(f.b) <= 2*frameSize && &f.b[0] != o.writing {
			*f.pooled = f.b
			o.buffers.Put(f.pooled)
		}
	}
	if n > 0 {
		o.frames = slices.Delete(o.frames, 0, n)
		o.sent = max(0, o.sent-n)
		o.progressAt, o.retries = now, 0
	}
	if h.ack < o.seq-uint64(len(o.frames)) { // a later acknowledgement has overtaken this one
		return false
	}
	o.peerBusy = h.window < inMax
	if h.flags&flagResend != 0 && o.sent > 0 {
		o.rewind(now)
	}
	return len(o.frames) > o.sent || n > 0 && o.open.b != nil
}

// repeatLast makes the newest frame in flight due again. A peer that lacks earlier frames then asks for them. A late
// acknowledgement usually means that a node is overloaded, and repeating all frames would multiply its work.
func (o *outbox) repeatLast(now time.Time) {
	o.stats.Again++
	o.sent--
	o.inFlight -= int64(len(o.frames[o.sent].b))
	o.progressAt = now
}

// rewind makes the frames in flight due again.
func (o *outbox) rewind(now time.Time) {
	o.stats.Again += uint64(o.sent)
	o.sent, o.inFlight, o.progressAt = 0, 0, now
}

// restart begins a new stream with the queued records.
func (o *outbox) restart() {
	o.stream++
	o.sent, o.inFlight, o.seq, o.retries, o.peerBusy = 0, 0, 0, 0, false
	for i := range o.frames {
		o.seq++
		o.frames[i].seq = o.seq
	}
}

// discard begins a new stream without the queued records.
func (o *outbox) discard(now time.Time) {
	o.stats.Lost += uint64(o.stats.Records)
	o.count(now, 0, o.stats.Records, 0)
	o.open, o.frames, o.bytes = frame{}, nil, 0
	o.restart()
}

// oldest returns when the oldest record was queued, or otherwise if there is none.
func (o *outbox) oldest(otherwise time.Time) time.Time {
	switch {
	case len(o.frames) > 0:
		return o.frames[0].at
	case o.open.b != nil:
		return o.open.at
	}
	return otherwise
}

func (o *outbox) describe(h *head) { h.stream = o.stream }

func (o *outbox) report(now time.Time) Stats {
	s := o.stats
	s.Windows.Add(o.clock.at(now), 0, 0, 0, s.Records, s.Records)
	s.Bytes, s.Wait = o.bytes, now.Sub(o.oldest(now))
	return s
}
