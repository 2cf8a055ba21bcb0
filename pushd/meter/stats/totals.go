package stats

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Totals count one loop's events since it started. They are plain numbers with
// one owner, the loop, which hands out copies; copies are merged with Add.
type Totals struct {
	pushdapi.Totals

	DeadMS      uint64 // total silence of the connections that the heartbeat closed
	Dropped     [push.DropReasonCount]uint64
	Closed      [push.CloseReasonCount]uint64
	Open        [push.ProtoCount]int64 // connections now, by protocol; ProtoNone: handshake
	Sampled     int64                  // connections now that are in the tap's sample
	Queued      int64                  // messages in queues now
	QueuedBytes int64
}

// Add merges a copy of another loop's totals.
func (t *Totals) Add(o *Totals) {
	pushdapi.TotalCounters.Add(&t.Totals, &o.Totals)
	t.DeadMS += o.DeadMS
	t.Sampled += o.Sampled
	t.Queued += o.Queued
	t.QueuedBytes += o.QueuedBytes
	for i, n := range o.Dropped {
		t.Dropped[i] += n
	}
	for i, n := range o.Closed {
		t.Closed[i] += n
	}
	for i, n := range o.Open {
		t.Open[i] += n
	}
}

// Conns is the number of connections open, unfinished handshakes included.
func (t *Totals) Conns() (n int64) {
	for _, v := range t.Open {
		n += v
	}
	return n
}

// Handshaking is the number of connections whose handshake is not finished.
func (t *Totals) Handshaking() int64 { return t.Open[push.ProtoNone] }

// DroppedTotal is the number of messages dropped for any reason.
func (t *Totals) DroppedTotal() (n uint64) {
	for r, v := range t.Dropped {
		if push.DropReason(r) != push.DropNone {
			n += v
		}
	}
	return n
}

// ClosedTotal is the number of connections that ended for any reason.
func (t *Totals) ClosedTotal() (n uint64) {
	for _, v := range t.Closed {
		n += v
	}
	return n
}

// DroppedBy returns the drops by reason, without the reasons that did not occur.
func (t *Totals) DroppedBy() map[string]uint64 {
	m := occurred[push.DropReason](t.Dropped[:])
	delete(m, push.DropNone.String())
	return m
}

// ClosedBy returns the ends by reason, without the reasons that did not occur.
func (t *Totals) ClosedBy() map[string]uint64 { return occurred[push.CloseReason](t.Closed[:]) }

func occurred[R interface {
	~uint8
	String() string
}](counts []uint64) map[string]uint64 {
	m := map[string]uint64{}
	for r, n := range counts {
		if n > 0 {
			m[R(r).String()] = n
		}
	}
	return m
}

// OpenBy returns the open connections by protocol, handshakes left out.
func (t *Totals) OpenBy() map[string]int64 {
	m := map[string]int64{}
	for p := push.ProtoWS; p < push.ProtoCount; p++ {
		m[p.String()] = t.Open[p]
	}
	return m
}
