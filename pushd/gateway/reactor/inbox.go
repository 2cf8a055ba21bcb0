package reactor

import (
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Kinds of items.
const (
	KindSend        uint8 = iota // to the connection H
	KindAll                      // to every connection of the loop
	KindGroup                    // to the members of a group; see ToGroup
	KindStored                   // to the connection H, of what is stored in the inbox, too
	KindStoredGroup              // the same to all members of the group with index H
)

// Item is one delivery on its way to the loop that owns the connection. One
// reference to Msg travels with it.
type Item struct {
	H       push.Handle
	Msg     slab.Ref
	Pos     uint32 // the low bits of the message's index in the user's log; 0 none
	Skew    uint32 // turns Pos into the number that clients see
	Receipt uint32 // who asks what became of it; 0 nobody
	Kind    uint8
}

// ToGroup is the H of a KindGroup or KindAll item: the group's index or 0, and the message's tag in its log.
func ToGroup(idx, tag uint32) push.Handle { return push.Handle(tag)<<32 | push.Handle(idx) }

// Group returns the arguments of ToGroup.
func (it *Item) Group() (idx, tag uint32) { return uint32(it.H), uint32(it.H >> 32) }

// Stored is an item of a message at seq of the inbox. Msg may be 0: then there is only
// word of it.
func Stored(h push.Handle, msg slab.Ref, seq uint64) Item {
	return Item{Kind: KindStored, H: h, Msg: msg, Pos: uint32(seq), Receipt: uint32(seq >> 32)}
}

// StoredGroup is Stored to the members of a group, by its index.
func StoredGroup(idx uint32, msg slab.Ref, seq uint64) Item {
	it := Stored(push.Handle(idx), msg, seq)
	it.Kind = KindStoredGroup
	return it
}

// StoredSeq is the position of an item that Stored or StoredGroup made.
func (it *Item) StoredSeq() uint64 { return uint64(it.Receipt&^afterHoleBit)<<32 | uint64(it.Pos) }

// afterHoleBit is free, because positions are below 2^53.
const afterHoleBit = 1 << 31

// WithHole returns a stored item that has store.Message.AfterHole, if hole is true.
func (it Item) WithHole(hole bool) Item {
	if hole {
		it.Receipt |= afterHoleBit
	}
	return it
}

// AfterHole is described at WithHole.
func (it *Item) AfterHole() bool { return it.Receipt&afterHoleBit != 0 }

// inbox is where other goroutines leave work for a loop.
type inbox struct {
	// sleeping is 1 from the moment the loop has found nothing to do until
	// somebody takes it upon himself to wake it: one wake per sleep.
	sleeping atomic.Uint32
	waiting  atomic.Int64 // items and calls posted and not yet taken

	mu     sync.Mutex
	items  []Item
	calls  []func()
	closed bool
}

// post leaves items, as many as fit, and says how many those were.
func (b *inbox) post(items []Item, max int) int {
	b.mu.Lock()
	n := min(len(items), max-len(b.items))
	if b.closed || n < 0 {
		n = 0
	}
	b.items = append(b.items, items[:n]...)
	b.waiting.Add(int64(n)) // under the lock: take must never subtract first
	b.mu.Unlock()
	return n
}

// call leaves a function to run on the loop; false when the loop has ended.
func (b *inbox) call(f func()) bool {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	b.calls = append(b.calls, f)
	b.waiting.Add(1)
	b.mu.Unlock()
	return true
}

// rouse tells that the loop sleeps and that the caller is the one to see to it.
func (b *inbox) rouse() bool { return b.sleeping.Load() == 1 && b.sleeping.CompareAndSwap(1, 0) }

// park announces sleep; false when something came in meanwhile.
func (b *inbox) park() bool {
	b.sleeping.Store(1)
	if b.waiting.Load() > 0 {
		b.sleeping.Store(0)
		return false
	}
	return true
}

// take swaps the waiting items for the emptied spare slice.
func (b *inbox) take(spare []Item) (items []Item, calls []func()) {
	if b.waiting.Load() == 0 {
		return spare[:0], nil
	}
	b.mu.Lock()
	items, calls = b.items, b.calls
	b.items, b.calls = spare[:0], nil
	b.waiting.Add(-int64(len(items) + len(calls)))
	b.mu.Unlock()
	return items, calls
}

// waitingItems tells whether there is something to take.
func (b *inbox) waitingItems() bool { return b.waiting.Load() > 0 }

// close refuses all further work and returns what was left.
func (b *inbox) close() ([]Item, []func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	items, calls := b.items, b.calls
	b.items, b.calls = nil, nil
	return items, calls
}

func (b *inbox) isClosed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed
}
