package replay

import (
	"sync"
	"sync/atomic"
	"time"
)

// nodeLoss tracks the gaps for all clients of a node. Such a gap counts as a broadcast for a returning client,
// unless its position shows that it has had the gap. That evidence does not hold for a real broadcast, which can
// wait in a queue while later messages overtake it.
type nodeLoss struct {
	last        stamp         // the last gap
	broadcastAt atomic.Uint32 // the last real broadcast; 0 is never
	unreported  atomic.Int32  // the gaps that a loop has yet to give to all its connections
	reportedAt  atomic.Uint32 // when a loop last finished that; 0 is never
	reporting   sync.Mutex    // keeps reportedAt from moving backwards
}

// SentLoss is Sent for a gap to all clients. Each loop must then call LossReported.
func (a *Activity) SentLoss(key uint32) {
	a.loss.unreported.Add(int32(len(a.queued)))
	number := a.total.Add(1)
	a.loss.last.note(a.now(), number)
	a.record(nil, key, number)
}

// LossReported records that a loop has given the gap of SentLoss to all its connections.
func (a *Activity) LossReported() {
	a.loss.reporting.Lock()
	defer a.loss.reporting.Unlock()
	a.loss.reportedAt.Store(a.now())
	a.loss.unreported.Add(-1)
}

// lastToAll returns the time and number of the last broadcast or gap for all clients. It omits the gaps that were sent
// before a time at which the client was still receiving, and the broadcasts if the client resumes them.
func (a *Activity) lastToAll(receivedAt uint32, resumesBroadcasts bool) (at uint32, number uint64) {
	last := &a.buckets[0].stamp
	if resumesBroadcasts {
		last = &a.loss.last
	}
	at = last.sentAt.Load()
	hadGaps := receivedAt != 0 && a.loss.unreported.Load() == 0 && isAfter(receivedAt, a.loss.reportedAt.Load())
	switch {
	case hadGaps && resumesBroadcasts:
		at = 0
	case hadGaps:
		at = a.loss.broadcastAt.Load()
	}
	return at, last.number.Load()
}

// receivedAt returns a time before which a position cannot have been sent, or 0 if that is unknown or not needed.
func (b Buffer) receivedAt(pos uint32) (at uint32) {
	config := &b.shard.pool.config
	if config.Activity.loss.reportedAt.Load() == 0 || isAfter(pos, b.pos) {
		return 0
	}
	r := reader{pos: b.First(), after: b.First()} // skips the segments, whose messages are from other nodes
	for e := range b.all {
		own := r.wants(e)
		if isAfter(r.pos, pos) {
			break
		}
		if own && e.msg != 0 {
			at = uint32(config.Messages.Meta(e.msg).At / int64(time.Millisecond))
		}
	}
	return at
}
