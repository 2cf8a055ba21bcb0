package fleet

import (
	"sync"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// said is what a node said of a message.
type said uint8

const (
	saidRouted  said = iota // it has a connection, or dropped it for a reason that was counted
	saidAbsent              // nobody is there
	saidKept                // it is held there
	saidUnknown             // it does not know what became of it
	saidNothing             // it was not asked in time whether anybody is there
	saidLost                // it was given the message, and does not answer
)

// fate is a message that other nodes have, or may get.
type fate struct {
	on      uint64 // peers that have not answered
	receipt uint32
	group   bool
	found   bool
	kept    bool
	unsure  bool // somebody did not say whether he has the receiver
	unknown bool
}

// fates has those that are open, numbered one after the other.
type fates struct {
	end func(receipt uint32, what push.DropReason)

	mu          sync.Mutex
	first, next uint64 // numbers that are in use
	ring        []fate // a power of two
}

const (
	fatesMin = 1 << 8
	fatesMax = 1 << 20
)

// open numbers a message. If too many are open, nobody will know what became of the
// oldest.
func (t *fates) open(on uint64, id uint32, group bool, here router.Outcome) (n uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.first < t.next && t.at(t.first).on == 0 {
		t.first++
	}
	if t.next-t.first == uint64(len(t.ring)) && !t.grow() {
		t.first++
	}
	n = t.next
	t.next++
	*t.at(n) = fate{on: on, receipt: id, group: group, found: here == router.Routed, kept: here == router.Kept}
	return n
}

func (t *fates) at(n uint64) *fate { return &t.ring[n&uint64(len(t.ring)-1)] }

func (t *fates) grow() bool {
	if len(t.ring) >= fatesMax {
		return false
	}
	old := t.ring
	t.ring = make([]fate, max(fatesMin, 2*len(t.ring)))
	for n := t.first; n < t.next; n++ {
		*t.at(n) = old[n&uint64(len(old)-1)]
	}
	return true
}

// receipt is that of an open message for which a peer has yet to answer; 0 if there is
// none.
func (t *fates) receipt(n, bit uint64) uint32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n < t.first || n >= t.next || t.at(n).on&bit == 0 {
		return 0
	}
	return t.at(n).receipt
}

// decide notes what one peer has said, once. The last one ends the message.
func (t *fates) decide(n, bit uint64, what said) {
	t.mu.Lock()
	if n < t.first || n >= t.next || t.at(n).on&bit == 0 {
		t.mu.Unlock()
		return
	}
	f := t.at(n)
	f.on &^= bit
	switch what {
	case saidRouted:
		f.found = true
	case saidKept:
		f.kept = true
	case saidUnknown:
		f.unknown = true
	case saidNothing:
		f.unsure = true
	case saidLost:
		f.found, f.unsure, f.group = false, true, true
	}
	end := *f
	t.mu.Unlock()
	if end.on == 0 {
		end.tell(t.end)
	}
}

func (f *fate) tell(answer func(uint32, push.DropReason)) {
	what := receipt.Absent
	switch {
	case f.unknown:
		return // it stays pending
	case f.unsure: // though found: he may have another connection there
		what = push.DropUnreachable
	case f.found || f.group:
		what = push.DropNone
	case f.kept:
		what = receipt.Kept
	}
	answer(f.receipt, what)
}

// lose ends all that a peer has not answered.
func (t *fates) lose(bit uint64) {
	t.mu.Lock()
	first, next := t.first, t.next
	t.mu.Unlock()
	for n := first; n < next; n++ {
		t.decide(n, bit, saidLost)
	}
}
