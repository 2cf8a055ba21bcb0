package inbox

import (
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

// heard knows when groups were last sent something, so that nobody asks the store for
// those that were not.
type heard struct {
	from     atomic.Uint64 // the node has passed on every message after it that had a receiver here
	all      activity      // applies to every group: the node has not seen all messages up to it
	byBucket [heardBuckets]activity
}

// activity is an upper bound for the newest message to some groups.
type activity struct {
	seq      atomic.Uint64
	storedAt atomic.Int64 // ns since 1970
}

const heardBuckets = 1 << 12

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

func (h *heard) note(group forward.Key, seq uint64, storedAt int64) {
	h.byBucket[group%heardBuckets].raise(seq, storedAt)
}

// of returns an upper bound for the newest message to a group.
func (h *heard) of(group forward.Key) forward.Activity {
	a := &h.byBucket[group%heardBuckets]
	return forward.Activity{Group: group, Seq: max(h.from.Load(), h.all.seq.Load(), a.seq.Load()), StoredAt: max(h.all.storedAt.Load(), a.storedAt.Load())}
}

// after reports whether the node may have passed a message to a group that was stored after a time.
func (h *heard) after(group string, t time.Time) bool {
	return h.of(forward.KeyOf(true, []byte(group))).StoredAt > t.UnixNano()
}

// since tells whether there may be messages to a group behind a position.
func (h *heard) since(group []byte, seq uint64) bool {
	return seq < h.of(forward.KeyOf(true, group)).Seq
}
