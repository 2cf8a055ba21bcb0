package replay

import (
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/grouptable"
	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
)

// buckets is the size of the hash table that stands in for a group without a watch, and that an upgrade hands over.
const buckets = 1024

// Activity records the fan-outs of a node: its broadcasts and its messages to groups.
//
// A fan-out is not replayed, unless the client has a position in its log. Otherwise, a returning client gets
// a gap if there was a fan-out while it may have been disconnected. The clock decides that for a broken connection.
// A polling client is disconnected for less than a clock tick, so fan-outs are also numbered.
//
// Activity is safe for concurrent use.
type Activity struct {
	clock   func() uint32
	ttl     interface{ Get() time.Duration }
	inFleet bool
	secret  keyed.Key
	total   atomic.Uint64           // the number of the last fan-out
	buckets [buckets]bucket         // the first is for broadcasts
	queued  [][buckets]atomic.Int32 // by loop: the fan-outs that are waiting in its queue
	watches watches
	loss    nodeLoss
}

// stamp describes the last fan-out.
type stamp struct {
	number atomic.Uint64
	sentAt atomic.Uint32 // 0 is never
}

// note keeps the highest number. The number 0 stands for a fan-out that is only assumed.
func (s *stamp) note(at uint32, number uint64) {
	s.sentAt.Store(at)
	for {
		old := s.number.Load()
		if old >= number || s.number.CompareAndSwap(old, number) {
			return
		}
	}
}

type bucket struct {
	stamp
	inherited stamp         // from the previous process, whose fan-outs no watch has seen
	emptiedAt atomic.Uint32 // when a group lost its last member; 0 is never
}

// NewActivity returns an empty record. In a fleet, a node gets a group's messages until ttl after its last member left.
func NewActivity(groups *grouptable.Table, loops int, clock func() uint32, ttl interface{ Get() time.Duration }, inFleet bool) *Activity {
	return &Activity{clock: clock, ttl: ttl, inFleet: inFleet, secret: keyed.New(), queued: make([][buckets]atomic.Int32, loops),
		watches: watches{groups: groups, byRow: grouptable.Column[watch](groups, 1)}}
}

// Key identifies the bucket of a group, or of broadcasts if the name is empty. It is never 0.
func (a *Activity) Key(group []byte) uint32 {
	if len(group) == 0 {
		return buckets
	}
	return 1 + uint32(a.secret.Sum(group)%(buckets-1))
}

func (a *Activity) bucket(group string) *bucket { return &a.buckets[a.Key([]byte(group))%buckets] }

func (a *Activity) now() uint32 { return max(1, a.clock()) }

// Enqueued records that a fan-out goes into a loop's queue. It must be called before Sent.
func (a *Activity) Enqueued(loop int, key uint32) { a.queued[loop][key%buckets].Add(1) }

// Dequeued undoes Enqueued. It ignores the key 0.
func (a *Activity) Dequeued(loop int, key uint32) {
	if key != 0 {
		a.queued[loop][key%buckets].Add(-1)
	}
}

// Queued reports whether a message to a group may be waiting in a loop's queue.
func (a *Activity) Queued(loop int, group string) bool {
	return a.queued[loop][a.Key([]byte(group))%buckets].Load() > 0
}

// Sent records a fan-out to a group, or a broadcast if the name is empty. key is the result of Key.
func (a *Activity) Sent(group []byte, key uint32) {
	if len(group) == 0 {
		a.loss.broadcastAt.Store(a.now())
	}
	a.record(group, key, a.total.Add(1))
}

func (a *Activity) record(group []byte, key uint32, number uint64) {
	now := a.now()
	a.buckets[key%buckets].note(now, number)
	a.watches.mu.RLock()
	defer a.watches.mu.RUnlock()
	if w, _ := a.watches.find(group); w != nil {
		w.note(now, number)
	}
}

// Settled returns the number of the last fan-out. ok is false if a loop has yet to take a broadcast, or a
// message to one of the groups.
func (a *Activity) Settled(loop int, groups []string) (number uint64, ok bool) {
	number = a.total.Load()
	for _, group := range groups {
		if a.Queued(loop, group) {
			return 0, false
		}
	}
	return number, !a.Queued(loop, "")
}

// EverSent reports whether this node may have seen an ordinary message to a group.
func (a *Activity) EverSent(group string) bool { return a.bucket(group).sentAt.Load() != 0 }

// Emptied records that a group has lost its last member.
func (a *Activity) Emptied(group string) {
	a.CheckLapse(group) // for another group in the same bucket
	a.bucket(group).emptiedAt.Store(a.now())
	a.watches.noteEmptied(group, a.now())
}

// RecentlyEmptied reports whether a group may have had members that can still resume.
func (a *Activity) RecentlyEmptied(group []byte) bool {
	return a.recentlyEmptied(&a.buckets[a.Key(group)%buckets])
}

func (a *Activity) recentlyEmptied(b *bucket) bool {
	at := b.emptiedAt.Load()
	return at != 0 && a.withinTTL(at)
}

// CheckLapse assumes a message at the time when other nodes stopped forwarding a group without members, if they have.
func (a *Activity) CheckLapse(group string) {
	b := a.bucket(group)
	emptiedAt, sentAt := b.emptiedAt.Load(), b.sentAt.Load()
	lapse := emptiedAt + uint32(a.ttl.Get().Milliseconds())
	if a.inFleet && emptiedAt != 0 && !isAfter(lapse, a.clock()) {
		b.sentAt.CompareAndSwap(sentAt, latest(sentAt, lapse))
	}
}

// AssumeSent records that a group may have a message now which does not reach this node.
func (a *Activity) AssumeSent(group string) { a.record([]byte(group), a.Key([]byte(group)), 0) }

// AssumeSentToEmptied is AssumeSent for all groups that were recently emptied.
func (a *Activity) AssumeSentToEmptied() {
	a.watches.endEmpty()
	for i := range a.buckets {
		if b := &a.buckets[i]; a.recentlyEmptied(b) {
			b.sentAt.Store(a.now())
		}
	}
}

// latest returns the later of two clock readings, of which 0 means never.
func latest(a, b uint32) uint32 {
	if a == 0 || b != 0 && isAfter(b, a) {
		return b
	}
	return a
}

// last returns the time and number of the last broadcast or message to one of the groups.
// See lastOf for left, and lastToAll for resumesBroadcasts and receivedAt.
func (a *Activity) last(groups []string, resumesBroadcasts bool, left, receivedAt uint32) (at uint32, number uint64) {
	at, number = a.lastToAll(receivedAt, resumesBroadcasts)
	for _, group := range groups {
		groupAt, groupNumber := a.lastOf(group, left)
		at = latest(at, groupAt)
		number = max(number, groupNumber)
	}
	return at, number
}

// Missed reports whether a client that has rejoined its groups may have missed a fan-out.
// timeout is the number of milliseconds for which a broken connection can go unnoticed.
func (a *Activity) Missed(q *Resume, timeout uint32) bool {
	away := &q.absence
	at, number := away.sentAt, away.polled
	if !away.remote {
		at, number = a.last(q.Groups, q.ResumesBroadcasts, away.since, away.receivedAt)
	}
	if away.arrival.covers(at, number) {
		return false
	}
	return at != 0 && isAfter(at, q.awaySince(timeout)) || q.Poll && number > away.polled
}
