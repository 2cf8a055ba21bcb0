package msglog

import (
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

// groupActivity records when groups last got a message, so that reads can leave out the idle groups.
type groupActivity struct {
	from     atomic.Uint64 // the node has passed on every message after it that had a receiver here
	all      activity      // applies to every group: the node has not seen all messages up to it
	byBucket [activityBuckets]activity
	changes  [activityBuckets]atomic.Uint64 // the newest edit or deleted frame that was read from the stream, also to users
}

// activity is an upper bound for the newest message to some groups.
type activity struct {
	seq      atomic.Uint64
	storedAt atomic.Int64 // ns since 1970
}

const activityBuckets = 1 << 12

func (a *activity) raise(seq uint64, storedAt int64) {
	raise(&a.seq, seq)
	raise(&a.storedAt, storedAt)
}

// raise sets an atomic number, unless it is higher already.
func raise[T uint64 | int64](v interface {
	Load() T
	CompareAndSwap(old, now T) bool
}, to T) {
	for old := v.Load(); old < to && !v.CompareAndSwap(old, to); {
		old = v.Load()
	}
}

func (g *groupActivity) note(group forward.Key, seq uint64, storedAt int64) {
	g.byBucket[group%activityBuckets].raise(seq, storedAt)
}

// Activity returns an upper bound for the newest message to a group.
func (l *Log) Activity(group forward.Key) forward.Activity {
	g := &l.groups
	a := &g.byBucket[group%activityBuckets]
	return forward.Activity{Group: group, Seq: max(g.from.Load(), g.all.seq.Load(), a.seq.Load()), StoredAt: max(g.all.storedAt.Load(), a.storedAt.Load())}
}

// MayHaveChanged is false if a user or group has had no edit and no deleted frame after a position.
func (l *Log) MayHaveChanged(name forward.Key, after uint64) bool {
	g := &l.groups
	forwarded, _ := l.suspended.Get()
	return forwarded || after < max(g.from.Load(), g.all.seq.Load(), g.changes[name%activityBuckets].Load())
}
